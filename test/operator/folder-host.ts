/** The folder mode, in which the operator starts and stops the member when a command says so. */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLUSTER_COMMANDS } from '#tools/cli/subcommands.ts';
import type { Credentials } from '#tools/cluster/view.ts';
import { runOf, type Host, type Run } from './host.ts';
import type { Machine } from './machine.ts';

const FOLDER = '.quorate';

export class FolderHost implements Host {
  readonly paths: Host['paths'];
  readonly takesInvitations = true;
  run: Run | undefined;
  readonly #machine: Machine;
  #child: ChildProcess | undefined;

  constructor(machine: Machine) {
    this.#machine = machine;
    this.paths = {
      config: this.#path('quorate.yaml'),
      data: this.#path('data'),
      wal: join(machine.disk, 'wal'),
      ca: this.#path('pki/ca.crt'),
      caKey: this.#path('ca.key'),
      backupKey: this.#path('pki/backup.key'),
      serverCert: this.#path('pki/server.crt'),
    };
  }

  credentials(): Credentials {
    const read = (name: string): string => readFileSync(this.#path(`pki/${name}`), 'utf8');
    return { ca: read('ca.crt'), cert: read('client.crt'), key: read('client.key') };
  }

  /** Without --dir, root would use the systemd of the machine that runs the campaign. */
  wordsFor(verb: string): string[] {
    return CLUSTER_COMMANDS.includes(verb) ? ['--dir', join(this.#machine.site.home, FOLDER)] : [];
  }

  async onOutput(text: string): Promise<void> {
    if (text.includes('Start the member, unless it runs')) this.boot();
    if (text.includes('Stop the member, unless')) await this.stop('SIGTERM');
  }

  boot(): void {
    if (this.run !== undefined || !existsSync(this.paths.config)) return;
    const { site, log } = this.#machine;
    const config = `--config-file=${join(site.home, FOLDER, 'quorate.yaml')}`;
    const child = this.#machine.spawn([config], ['ignore', 'ignore', 'pipe']);
    this.#child = child;
    this.run = runOf(child, log);
    child.once('exit', () => (this.run = undefined));
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (this.#child?.kill(signal) === true) await once(this.#child, 'exit');
  }

  #path(name: string): string {
    return join(this.#machine.disk, FOLDER, name);
  }
}
