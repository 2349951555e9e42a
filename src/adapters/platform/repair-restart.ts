/**
 * Carries the configuration across a restart for a repair. The arguments and the environment survive it anyway. The
 * configuration file may have been a pipe, or may have been edited for the next planned restart. Node closes inherited
 * descriptors, so keys that were read from them are carried too, and log outputs are found again.
 */
import { existsSync, readFileSync, readlinkSync } from 'node:fs';
import { deflateSync, inflateSync } from 'node:zlib';
import { endProcess, restartProcess } from './end-process.ts';
import { contentsToCarry, isDescriptorPath, setCarriedContent } from './given-files.ts';

const VARIABLE = 'QUORATE_RESTARTED_WITH';
/** A separate variable, because the restart may run another release. */
const FILES_VARIABLE = 'QUORATE_RESTARTED_WITH_FILES';
/** Linux limits one variable to 128 KiB. */
const LENGTH_MAX = 120 * 1024;

interface CarriedFiles {
  /** In base64, by path. */
  readonly contents: Readonly<Record<string, string>>;
  /** What each descriptor among the log outputs referred to at the first start. */
  readonly targets: Readonly<Record<string, string>>;
}

export class RepairRestart {
  /** Whether this process began as such a restart. */
  readonly hasRestarted: boolean;
  #configFile: Uint8Array | undefined;
  readonly #targets: Map<string, string>;

  constructor() {
    this.#configFile = takeVariable(VARIABLE);
    this.hasRestarted = this.#configFile !== undefined;
    const { contents = {}, targets = {} } = JSON.parse(
      takeVariable(FILES_VARIABLE)?.toString() ?? '{}',
    ) as Partial<CarriedFiles>;
    for (const [path, content] of Object.entries(contents)) setCarriedContent(path, Buffer.from(content, 'base64'));
    this.#targets = new Map(Object.entries(targets));
  }

  /** Returns the file as the first start has read it. */
  readConfigFile(path: string): Uint8Array {
    return (this.#configFile ??= readFileSync(path));
  }

  /** Where a log output goes now. undefined if it was a pipe that a restart has closed. */
  logOutput(output: string): string | undefined {
    if (!isDescriptorPath(output)) return output;
    const [first, current] = [this.#targets.get(output), targetOf(output)];
    if (first === undefined && current !== undefined) this.#targets.set(output, current);
    if (first === undefined || first === current) return output;
    return first.startsWith('/') && existsSync(first) ? first : undefined;
  }

  /** Exits with `exitCode` if a restart with the same configuration is impossible. */
  restart(exitCode: number): never {
    const contents = [...contentsToCarry()].map(([path, content]) => [path, content.toString('base64')] as const);
    const files: CarriedFiles = { contents: Object.fromEntries(contents), targets: Object.fromEntries(this.#targets) };
    const carried = { [VARIABLE]: encode(this.#configFile ?? ''), [FILES_VARIABLE]: encode(JSON.stringify(files)) };
    if (Object.values(carried).some(({ length }) => length > LENGTH_MAX)) return endProcess(exitCode);
    Object.assign(process.env, carried);
    return restartProcess(exitCode);
  }
}

function encode(content: Uint8Array | string): string {
  return deflateSync(content).toString('base64');
}

/** Removes the variable, so that no child process inherits it. */
function takeVariable(name: string): Buffer | undefined {
  const value = process.env[name];
  Reflect.deleteProperty(process.env, name);
  return value === undefined ? undefined : inflateSync(Buffer.from(value, 'base64'));
}

/** A path, or a text such as `pipe:[4711]`. undefined if the descriptor is closed. */
function targetOf(descriptorPath: string): string | undefined {
  try {
    return readlinkSync(descriptorPath);
  } catch {
    return undefined;
  }
}
