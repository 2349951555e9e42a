import { describe, expect, test } from 'vitest';
import { readS3Settings, type S3Settings } from '#adapters/backup/s3/settings.ts';

const read = (url: string, environment: Record<string, string> = {}): S3Settings =>
  readS3Settings(new URL(url), environment);

describe('S3 settings', () => {
  test('use AWS by default, with the bucket and prefix from the URL', () => {
    expect(read('s3://my-bucket/clusters/prod/')).toEqual({
      bucket: 'my-bucket',
      prefix: 'clusters/prod/',
      region: undefined,
      endpoint: undefined,
      isPathStyle: false,
      caFile: undefined,
    });
    expect(read('s3://my-bucket').prefix).toBe('');
    expect(read('s3://my-bucket/').prefix).toBe('');
    expect(read('s3://my-bucket/a%20b').prefix).toBe('a b/');
  });

  test('take a custom endpoint from the URL, or else from the environment', () => {
    const environment = { AWS_ENDPOINT_URL: 'https://minio:9000', AWS_CA_BUNDLE: '/ca.crt' };
    const settings = read('s3://b/p', environment);
    expect(settings).toMatchObject({ endpoint: 'https://minio:9000', region: 'us-east-1', isPathStyle: true });
    expect(settings.caFile).toBe('/ca.crt');
    expect(read('s3://b', { ...environment, AWS_ENDPOINT_URL_S3: 'http://other' }).endpoint).toBe('http://other');
    expect(read('s3://b/p?endpoint=http://third:9000', environment)).toMatchObject({
      endpoint: 'http://third:9000',
      prefix: 'p/',
    });
  });

  test('take the region from the URL, then AWS_REGION, then AWS_DEFAULT_REGION', () => {
    expect(read('s3://b', { AWS_REGION: 'eu-west-1', AWS_DEFAULT_REGION: 'x' }).region).toBe('eu-west-1');
    expect(read('s3://b', { AWS_DEFAULT_REGION: 'eu-west-2' }).region).toBe('eu-west-2');
    expect(read('s3://b', { AWS_REGION: '' }).region).toBeUndefined();
    expect(read('s3://b?region=eu-west-3', { AWS_REGION: 'eu-west-1' }).region).toBe('eu-west-3');
  });

  test('allow choosing path-style or virtual-hosted addressing', () => {
    const environment = { AWS_ENDPOINT_URL: 'https://oss.example.com' };
    expect(read('s3://b/p?addressing=virtual', environment).isPathStyle).toBe(false);
    expect(read('s3://b/p?addressing=path').isPathStyle).toBe(true);
    expect(() => read('s3://b/p?addressing=dns')).toThrow('addressing is path or virtual');
  });

  test('reject a URL without a valid bucket, and an invalid endpoint', () => {
    expect(() => read('s3:///prefix')).toThrow('s3://bucket/prefix');
    expect(() => read('s3://host:9000/bucket')).toThrow('s3://bucket/prefix');
    expect(() => read('s3://key:secret@bucket/x')).toThrow(/^s3:\/\/\*\*\*@bucket\/x: a bucket URL/);
    expect(() => read('s3://b', { AWS_ENDPOINT_URL: 'minio:9000' })).toThrow('"minio:9000"');
    expect(() => read('s3://b/p?profile=x')).toThrow('profile is none of the parameters endpoint, region, addressing');
    expect(() => read('s3://b/50%')).toThrow('%25');
  });
});
