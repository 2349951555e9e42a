/** What the image's entry point reads of its container. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { codeOf } from '#core/base/thrown.ts';
import { decodeText } from '#adapters/config/text-encoding.ts';
import { MEMBER_DIR } from '#member/bootstrap/directory/data-directory.ts';

export interface Container {
  readonly workingDir: string;
  mountPoints(): readonly string[];
  /** Also true for a directory that this user cannot examine. */
  hasData(dataDir: string): boolean;
  exists(path: string): boolean;
  /** Throws if the file is unreadable, or is not text. */
  readText(path: string): string;
}

const MOUNT_POINT_FIELD = 4;

export function thisContainer(): Container {
  return {
    workingDir: process.cwd(),
    mountPoints: () =>
      readFileSync('/proc/self/mountinfo', 'utf8')
        .split('\n')
        .flatMap((line) => line.split(' ')[MOUNT_POINT_FIELD] ?? []),
    hasData: (dataDir) => {
      try {
        return statSync(join(dataDir, MEMBER_DIR)).isDirectory();
      } catch (error) {
        return codeOf(error) !== 'ENOENT' && codeOf(error) !== 'ENOTDIR';
      }
    },
    exists: existsSync,
    readText: (path) => decodeText(readFileSync(path)),
  };
}
