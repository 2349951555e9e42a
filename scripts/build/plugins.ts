/** Bundler plugins for what is outside the main script: Node's built-in modules, and rarely needed packages. */
import { builtinModules } from 'node:module';
import type { BuildOptions, Plugin } from 'esbuild';
// One of the packages below needs this when it is imported.
import 'reflect-metadata';

/** Packages that are loaded on first use, because most starts do not need them. Each group is loaded together. */
const LATE_PACKAGES = {
  yaml: ['yaml'],
  bcrypt: ['bcryptjs'],
  tokens: ['jose'],
  sockets: ['ws'],
  buckets: ['@aws-sdk/client-s3', '@aws-sdk/credential-provider-node'],
  commands: ['yargs', 'cli-table3', 'cli-progress'],
  // The second package depends on the first.
  certificates: ['reflect-metadata', '@peculiar/x509'],
  grpc: [
    '@grpc/grpc-js',
    '@opentelemetry/api',
    '@opentelemetry/exporter-trace-otlp-grpc',
    '@opentelemetry/resources',
    '@opentelemetry/sdk-trace',
  ],
} as const satisfies Record<string, readonly string[]>;

/** Files that every start loads import functions from these packages, so loading is deferred to the first call. */
const CALLED_LATE: ReadonlySet<string> = new Set(['yaml', 'bcryptjs']);

/** Test runners also replace that module's functions (src/adapters/platform/real-timers.ts), except in worker scripts. */
const REAL_TIMER_PROMISES = "typeof quorateTimerPromises === 'object' ? quorateTimerPromises : ";

const IDENTIFIER = /^[A-Za-z_$][\w$]*$/;

/** The scripts with the packages above: CommonJS modules whose exports are the packages, by name. */
export function packageGroups(root: string): readonly { readonly name: string; readonly options: BuildOptions }[] {
  return Object.entries(LATE_PACKAGES).map(([name, packages]) => {
    const lines = packages.map((name, at) => `import * as p${at} from ${JSON.stringify(name)};`);
    const names = packages.map((name, at) => `p${at} as ${JSON.stringify(name)}`);
    const contents = [...lines, `export { ${names.join(', ')} };`].join('\n');
    return {
      name,
      options: {
        stdin: { contents, resolveDir: root, sourcefile: `${name}.mjs` },
        format: 'cjs',
        // The group is not run by Node's module loader, so it has `require` but no `import()`.
        supported: { 'dynamic-import': false },
        // Prefer a package's ECMAScript modules, from which unused code can be removed.
        mainFields: ['module', 'main'],
        // yargs looks for its translations beside itself.
        define: { 'import.meta.url': 'quorateGroupUrl' },
        banner: { js: "const quorateGroupUrl=require('node:url').pathToFileURL(__filename).href;" },
        // Its other build resolves grpc-js at run time beside the bundle, which would give a second copy or none.
        alias: {
          '@opentelemetry/otlp-grpc-exporter-base': `${root}/node_modules/@opentelemetry/otlp-grpc-exporter-base/dist/index.cjs`,
        },
      },
    };
  });
}

/** Replaces each lazily loaded package with a small stub module. */
export function latePackages(root: string): Plugin {
  const groupOf = new Map<string, string>();
  for (const [group, packages] of Object.entries(LATE_PACKAGES)) {
    for (const name of packages) groupOf.set(name, group);
  }
  return {
    name: 'late-packages',
    setup(bundler) {
      bundler.onResolve({ filter: /^[^.]/ }, ({ path }) =>
        groupOf.has(path) ? { path, namespace: 'late-package' } : undefined,
      );
      bundler.onLoad({ filter: /.*/, namespace: 'late-package' }, async ({ path }) => {
        const header = "import { requirePart as quorateRequirePart } from './src/adapters/platform/bundle-parts.ts';";
        const load = `quorateRequirePart(${JSON.stringify(groupOf.get(path))})[${JSON.stringify(path)}]`;
        const names = exportsOf((await import(path)) as object);
        if (CALLED_LATE.has(path)) {
          const late = names.map((name) => `export const ${name} = (...args) => ${load}.${name}(...args);`);
          return { contents: [header, ...late].join('\n'), resolveDir: root };
        }
        return {
          contents: `${header}\nconst loaded = ${load};\nexport default loaded.default;\n${constants(names)}`,
          resolveDir: root,
        };
      });
    },
  };
}

/**
 * Loads built-in modules with process.getBuiltinModule. Scripts cannot use imports, and imports cost more: `import
 * 'node:http'` takes 100 ms of CPU time for parts that are never used.
 */
export const builtInModules: Plugin = {
  name: 'built-in-modules',
  setup(bundler) {
    const isBuiltIn = new Set(builtinModules);
    bundler.onResolve({ filter: /^[a-z_:/0-9]+$/ }, ({ path, kind }) => {
      const name = path.replace(/^node:/, '');
      if (!isBuiltIn.has(name) && !isBuiltIn.has(path)) return undefined;
      return { path: `node:${name}`, namespace: kind === 'require-call' ? 'built-in-whole' : 'built-in' };
    });
    bundler.onLoad({ filter: /.*/, namespace: 'built-in-whole' }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule(${JSON.stringify(path)});`,
    }));
    bundler.onLoad({ filter: /.*/, namespace: 'built-in' }, async ({ path }) => ({
      contents: [
        `const loaded = ${path === 'node:timers/promises' ? REAL_TIMER_PROMISES : ''}process.getBuiltinModule(${JSON.stringify(path)});`,
        'export default loaded;',
        constants(exportsOf((await import(path)) as object)),
      ].join('\n'),
    }));
  },
};

/** Constants avoid a lookup per call, and unused ones are removed from the bundle. */
function constants(names: readonly string[]): string {
  const lines = names.map((name) => `export const ${name} = /* @__PURE__ */ take(${JSON.stringify(name)});`);
  return ['const take = (name) => loaded[name];', ...lines].join('\n');
}

function exportsOf(module: object): string[] {
  return Object.keys(module).filter((name) => name !== 'default' && name !== 'module.exports' && IDENTIFIER.test(name));
}
