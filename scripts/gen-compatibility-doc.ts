/** Generates docs/compatibility.md. With --check it writes nothing, and fails if the page is stale. */
import { compatibilityDoc } from './compatibility/doc.ts';
import { writePage } from './generated-page.ts';

await writePage('compatibility.md', compatibilityDoc());
