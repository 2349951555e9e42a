/** Where a bucket is: from its URL, and from the variables that other tools for S3 read, too. */
import { redactUrl } from '../redact-url.ts';

export interface S3Settings {
  readonly bucket: string;
  /** What each object's name begins with in the bucket: empty, or with `/` at its end. */
  readonly prefix: string;
  /** undefined: as the user's AWS configuration says. */
  readonly region: string | undefined;
  /** undefined: Amazon's. */
  readonly endpoint: string | undefined;
  /** The bucket's name is in the path of an address, not in its host. */
  readonly isPathStyle: boolean;
  /** With the certificate authorities to trust in place of Node's. */
  readonly caFile: string | undefined;
}

/** Behind the question mark of the URL. */
const PARAMETERS: ReadonlySet<string> = new Set(['endpoint', 'region', 'addressing']);
/** Other servers than Amazon's know no regions, but requests are signed with one. */
const REGION_ELSEWHERE = 'us-east-1';

/** Throws for a URL that names no bucket. */
export function readS3Settings(url: URL, environment: NodeJS.ProcessEnv): S3Settings {
  const { hostname: bucket, username, password, port, hash, searchParams } = url;
  const place = redactUrl(url.href);
  if (bucket === '' || `${username}${password}${port}${hash}` !== '') {
    throw new Error(`${place}: a place in a bucket is written as s3://bucket/prefix`);
  }
  const unknown = [...searchParams.keys()].find((name) => !PARAMETERS.has(name));
  if (unknown !== undefined) {
    // A name that redaction removed may be part of a secret.
    const name = place.includes(`${unknown}=`) ? unknown : '***';
    throw new Error(`${place}: ${name} is none of the parameters ${[...PARAMETERS].join(', ')}`);
  }
  const { AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, AWS_REGION, AWS_DEFAULT_REGION, AWS_CA_BUNDLE } = environment;
  const endpoint = searchParams.get('endpoint') || AWS_ENDPOINT_URL_S3 || AWS_ENDPOINT_URL || undefined;
  if (endpoint !== undefined && !/^https?:$/.test(URL.parse(endpoint)?.protocol ?? '')) {
    throw new Error(
      `${place}: its endpoint ${JSON.stringify(redactUrl(endpoint))} is not a URL, or does not begin with http:// or https://`,
    );
  }
  const region = searchParams.get('region') || AWS_REGION || AWS_DEFAULT_REGION || undefined;
  // Few servers but Amazon's have a name in DNS for each bucket, and few insist on it.
  const addressing = searchParams.get('addressing') ?? (endpoint === undefined ? 'virtual' : 'path');
  if (addressing !== 'path' && addressing !== 'virtual') {
    throw new Error(`${place}: addressing is path or virtual`);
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
