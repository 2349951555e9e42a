/** Entry point of the thread that writes the copy of a defragmentation. */
import { spaceNow } from '../platform/volume.ts';
import { serveCalls } from '../platform/worker-server.ts';
import { copyCompact } from '../storage/lmdb/compact-copy.ts';
import type { CopyApi } from './copy-thread.ts';

serveCalls<CopyApi>((task, call) => copyCompact(task, call.signal, spaceNow));
