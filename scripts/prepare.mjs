/**
 * Runs when npm installs or packs this folder, also from a git URL, and builds whatever is missing or stale. It uses
 * npm's own Node, because the pinned one may not exist for that platform.
 */
import { ensureBundle } from './setup.mjs';

ensureBundle(process.execPath);
