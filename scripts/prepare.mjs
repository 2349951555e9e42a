/** Runs when npm installs or packs this folder, also from a git URL, and builds whatever is missing or stale. */
import { ensureBundle } from './setup.mjs';

ensureBundle();
