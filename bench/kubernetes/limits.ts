/** The control groups of the servers in one round. Each member has its own, as it has its own machine and disk in production. */
import { ControlGroup, type DiskRates } from '../servers/control-group.ts';
import { deviceOf, type WriteCounters } from '../servers/device.ts';

/** The baseline of a general-purpose cloud disk. */
export const CLOUD_DISK = { writeIops: 3000, writeBytesPerSecond: 125e6 } as const;
/** Less than one block in a pause. */
const PAUSED_DISK = { writeBytesPerSecond: 512 } as const;

export class Limits {
  /** `major:minor`; undefined where the data directories are not on a block device. */
  readonly device: string | undefined;
  /** Why the disk cannot be limited; undefined if it can. */
  readonly noDiskLimit: string | undefined;
  readonly #disk: ControlGroup[] = [];
  readonly #memory: ControlGroup[] = [];
  #rates: DiskRates = {};

  /** Throws if a memory limit is wanted and cannot be set. */
  constructor(dir: string, members: number, memoryBytes: number | undefined) {
    const device = deviceOf(dir);
    this.device = device;
    for (let member = 0; member < members; member++) {
      const name = `member-${member}`;
      const disk = device === undefined ? `${dir} is not on a block device` : ControlGroup.create({ device }, name);
      if (typeof disk === 'string') this.noDiskLimit = disk;
      else this.#disk.push(disk);
      if (memoryBytes === undefined) continue;
      const memory = ControlGroup.create({ memoryBytes }, name);
      if (typeof memory === 'string') throw new Error(`--memory-gb cannot be applied: ${memory}`);
      this.#memory.push(memory);
    }
  }

  wrapper(member: number): readonly string[] {
    return [...(this.#disk[member]?.wrapper ?? []), ...(this.#memory[member]?.wrapper ?? [])];
  }

  limitDisk(rates: DiskRates): void {
    const { device } = this;
    this.#rates = rates;
    if (device !== undefined) for (const group of this.#disk) group.set({ device, ...rates });
  }

  /** Holds back the writes of one member. */
  async diskPausedDuring(member: number, work: () => Promise<void>): Promise<void> {
    const [{ device }, group] = [this, this.#disk[member]];
    if (device === undefined || group === undefined) throw new Error(`the disk cannot be paused: ${this.noDiskLimit}`);
    await group.setDuring({ device, ...PAUSED_DISK }, { device, ...this.#rates }, work);
  }

  /** The writes charged to all members; undefined without control groups. */
  chargedWrites(): WriteCounters | undefined {
    const { device } = this;
    if (device === undefined || this.noDiskLimit !== undefined) return undefined;
    return this.#disk
      .map((group) => group.writes(device))
      .reduce((a, b) => ({ requests: a.requests + b.requests, bytes: a.bytes + b.bytes }));
  }

  /** The servers must have ended. */
  async remove(): Promise<void> {
    for (const group of [...this.#disk, ...this.#memory]) await group.remove();
  }
}
