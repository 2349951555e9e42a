/**
 * Generates docs/flags.md, docs/compatibility.md and docs/command-reference.md. With --check it writes nothing, and fails if
 * a page is stale.
 */
import { flagsDoc } from './flags-doc.ts';
import { writePage } from './generated-page.ts';

await writePage('flags.md', flagsDoc());
await import('./gen-compatibility-doc.ts');
await import('./gen-command-reference.ts');
