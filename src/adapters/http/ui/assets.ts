/**
 * The dashboard's static files. When running from source, they are built on first request. In the bundle,
 * scripts/build.ts replaces this module with one that contains them.
 */
export interface UiAsset {
  readonly type: string;
  readonly body: string;
}

/** By file name; `index.html` is the page. */
export type UiAssets = Readonly<Record<string, UiAsset>>;

export async function loadAssets(): Promise<UiAssets> {
  // A computed specifier hides this import from bundlers and import checks: the server does not ship its build code.
  const builder = new URL('../../../../scripts/ui-assets.ts', import.meta.url).href;
  const { buildUiAssets } = (await import(builder)) as { readonly buildUiAssets: () => Promise<UiAssets> };
  return buildUiAssets();
}
