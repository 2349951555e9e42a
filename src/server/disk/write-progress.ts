/** Counts the disk operations of one writer, so that the stall detector can tell a slow disk from a hung one without timing each write. */
export class WriteProgress {
  /** Whether the writer is waiting for the disk. False while it waits for free space. */
  isPending = false;
  /** Whether writes are suspended while the file is rewritten or replaced, which may take any time. */
  isHeld = false;
  /** Disk operations that have returned, with or without an error. Only grows. */
  completed = 0;

  begin(): void {
    this.isPending = true;
  }

  /** One of several operations of the pending write has returned. */
  step(): void {
    this.completed++;
  }

  end(): void {
    this.isPending = false;
    this.completed++;
  }
}
