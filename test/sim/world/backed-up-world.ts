import type { Entry } from '#core/gen/raftpb.ts';
import { SimBackup, writesBackup } from './sim-backup.ts';
import type { SimProcess } from './sim-node.ts';
import { SimWorld } from './sim-world.ts';

/** A world whose members write a backup in some seeds. */
export class BackedUpWorld extends SimWorld {
  readonly backup = writesBackup(this.plan.seed) ? new SimBackup(this) : undefined;

  override entry(process: SimProcess, entry: Entry): void {
    super.entry(process, entry);
    this.backup?.book.applied(entry);
  }
}
