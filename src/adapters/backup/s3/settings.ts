/** Reads a bucket's settings from its URL and from the standard AWS environment variables. */
import { redactUrl } from '#core/base/redact-url.ts';

export interface S3Settings {
  readonly bucket: string;
  /** Key prefix of all objects: empty, or ending in `/`. */
  readonly prefix: string;
  /** If undefined, the user's AWS configuration decides. */
  readonly region: string | undefined;
  /** If undefined, Amazon S3. */
  readonly endpoint: string | undefined;
  /** Path-style addressing: the bucket name is in the URL's path, not in its host. */
  readonly isPathStyle: boolean;
  /** CA bundle that replaces Node's default CAs. */
  readonly caFile: string | undefined;
}

/** The accepted query parameters. */
const PARAMETERS: ReadonlySet<string> = new Set(['endpoint', 'region', 'addressing']);
/** Default region for a custom endpoint. Such servers usually ignore it, but the signature needs one. */
const REGION_ELSEWHERE = 'us-east-1';

/** Throws for a URL that names no bucket. */
export function readS3Settings(url: URL, environment: NodeJS.ProcessEnv): S3Settings {
  const { hostname: bucket, username, password, port, hash, searchParams } = url;
  const location = redactUrl(url.href);
  if (bucket === '' || `${username}${password}${port}${hash}` !== '') {
    throw new Error(`${location}: a bucket URL is written as s3://bucket/prefix`);
  }
  const unknown = [...searchParams.keys()].find((name) => !PARAMETERS.has(name));
  if (unknown !== undefined) {
    // A name that redaction removed may be part of a secret.
    const name = location.includes(`${unknown}=`) ? unknown : '***';
    throw new Error(`${location}: ${name} is none of the parameters ${[...PARAMETERS].join(', ')}`);
  }
  const { AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, AWS_REGION, AWS_DEFAULT_REGION, AWS_CA_BUNDLE } = environment;
  const endpoint = searchParams.get('endpoint') || AWS_ENDPOINT_URL_S3 || AWS_ENDPOINT_URL || undefined;
  if (endpoint !== undefined && !/^https?:$/.test(URL.parse(endpoint)?.protocol ?? '')) {
    throw new Error(
      `${location}: its endpoint ${JSON.stringify(redactUrl(endpoint))} is not a URL, or does not begin with http:// or https://`,
    );
  }
  const region = searchParams.get('region') || AWS_REGION || AWS_DEFAULT_REGION || undefined;
  // Few servers other than Amazon's have a DNS name for each bucket, and few require it.
  const addressing = searchParams.get('addressing') ?? (endpoint === undefined ? 'virtual' : 'path');
  if (addressing !== 'path' && addressing !== 'virtual') {
    throw new Error(`${location}: addressing is path or virtual`);
  }
  return {
    bucket,
    prefix: prefixOf(url),
    region: region ?? (endpoint === undefined ? undefined : REGION_ELSEWHERE),
    // Requests are signed, so user info has no effect. The SDK's errors could quote it.
    endpoint: endpoint?.replace(/^([^/]*\/\/)[^/?#]*@/, '$1'),
    isPathStyle: addressing === 'path',
    caFile: AWS_CA_BUNDLE || undefined,
  };
}

function prefixOf({ href, pathname }: URL): string {
  const path = pathname.replace(/^\/+|\/+$/g, '');
  try {
    return path === '' ? '' : `${decodeURIComponent(path)}/`;
  } catch (error) {
    throw new Error(`${redactUrl(href)}: a percent sign is written as %25`, { cause: error });
  }
}
