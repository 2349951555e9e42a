/**
 * Loads the simulator with a planted bug in its source. Only the edited modules and their importers are loaded again,
 * under a URL with a query. All other modules are shared, because loading and optimizing them costs more than a run.
 */
import { readFileSync } from 'node:fs';
import { registerHooks, type ResolveFnOutput, stripTypeScriptTypes } from 'node:module';
import { fileURLToPath } from 'node:url';
import type { runPlan } from './run.ts';
import { mutated, type SourceMutation } from './source-mutations.ts';

interface Simulator {
  readonly runPlan: typeof runPlan;
}

const ROOT = new URL('../../', import.meta.url);
const ENTRY = new URL('run.ts', import.meta.url).href;

/** Create it before anything imports the simulator or the server, so that it sees every import. */
export class MutantLoader {
  /** The URLs of the modules that import each module. */
  readonly #importers = new Map<string, Set<string>>();
  /** By importer and specifier. */
  readonly #resolved = new Map<string, ResolveFnOutput>();
  /** JavaScript, by its TypeScript source. */
  readonly #stripped = new Map<string, string>();
  /** By the query of their URLs. */
  readonly #mutants = new Map<string, { mutation: SourceMutation; affected: ReadonlySet<string> }>();

  constructor() {
    registerHooks({
      resolve: (specifier, context, next) => {
        const [parent = '', query = ''] = (context.parentURL ?? '').split('?');
        const key = `${parent} ${specifier}`;
        const resolved = this.#resolved.get(key) ?? next(specifier, context);
        const { url } = resolved;
        this.#resolved.set(key, resolved);
        this.#importers.set(url, (this.#importers.get(url) ?? new Set<string>()).add(parent));
        const isAffected = this.#mutants.get(query)?.affected.has(url) === true;
        return { ...resolved, url: isAffected ? `${url}?${query}` : url, shortCircuit: true };
      },
      load: (url, context, next) => {
        const mutant = this.#mutants.get(url.split('?')[1] ?? '');
        if (mutant === undefined) return next(url, context);
        return { format: 'module', source: this.#sourceOf(mutant.mutation, fileURLToPath(url)), shortCircuit: true };
      },
    });
  }

  async load(mutation?: SourceMutation): Promise<Simulator> {
    const original = await import('./run.ts');
    if (mutation === undefined) return original;
    const query = Buffer.from(mutation.name).toString('base64url');
    this.#mutants.set(query, { mutation, affected: this.#affectedBy(mutation) });
    return (await import(`${ENTRY}?${query}`)) as Simulator;
  }

  #affectedBy({ name, edits }: SourceMutation): Set<string> {
    const affected = new Set(edits.map(({ file }) => new URL(file, ROOT).href));
    for (const url of affected) {
      if (!this.#importers.has(url))
        throw new Error(`mutation "${name}" edits ${url}, which the simulator does not load`);
    }
    for (const url of affected) for (const importer of this.#importers.get(url) ?? []) affected.add(importer);
    return affected;
  }

  #sourceOf(mutation: SourceMutation, path: string): string {
    const source = mutated(mutation, path, readFileSync(path, 'utf8'));
    const stripped = this.#stripped.get(source) ?? stripTypeScriptTypes(source);
    this.#stripped.set(source, stripped);
    return stripped;
  }
}
