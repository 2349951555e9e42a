/** Distinguishes plain HTTP requests from gRPC calls on an HTTP/2 connection. */

/** The paths of gRPC's methods: a package or service with a dot, then the method. No HTTP endpoint has such a path. */
const METHOD_PATH = /^\/[\w.]+\.\w+\/\w+$/;

/** A request with a method path but a wrong content type counts as gRPC, so it gets the same error as from grpc-go. */
export function isPlainHttp(path: string, contentType: string | undefined): boolean {
  return contentType?.includes('application/grpc') !== true && !METHOD_PATH.test(path);
}
