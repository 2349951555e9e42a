/** Differences that fit no table: gRPC and HTTP on the wire, and discovery. */

export const ON_THE_WIRE = `- gRPC responses are never compressed. etcd compresses them if the client sends \`grpc-encoding: gzip\`.
- The content type of a response is always \`application/grpc\`, without the suffix of the request's content type.
- A unary call with two messages, no message or a truncated message fails with Internal. etcd uses the first message, or returns Unknown.
- A request without \`:scheme\` or \`:path\`, or with a \`te\` other than \`trailers\`, is a protocol error, as RFC 9113 requires.
- After data has been sent, a client may ping slightly more often than with etcd before it is disconnected.
- When a watch catches up over several responses, each header has the revision that this response reaches, and the last has the current revision. In etcd
  every header has the current revision. Clients that resume from the header after a lost connection, such as npm's etcd3, then miss events.
- A request with neither \`:authority\` nor \`host\` is served, as in etcd 3.5. Later etcd releases reject it.
- A field with the wrong wire type is rejected with Internal, as in etcd up to 3.6; etcd 3.7 treats it as an unknown field. quorate writes requests to the Raft log
  as received, and an etcd 3.5 member could not decode such an entry.
- Response headers carry \`leader_id\`, which etcd adds in 3.8: the leader that the responding member knows, or 0. The Defragment response has no header, as up to etcd 3.7.
- An explicitly encoded empty \`range_end\` means a single key, as in etcd 3.7.5. quorate removes the field from log entries, because older etcd members would read it as an open range.
- Calls that are open when the server stops end with a gRPC status. etcd closes the connection instead.
`;

export const OVER_HTTP = `The JSON gateway, the health checks and the peer paths work as in etcd, with these exceptions:

- With authentication on, etcd rejects gateway requests whose client certificate has a common name. quorate serves them: it ignores the
  common name and authenticates by token.
- Without TLS, etcd rejects non-gRPC requests over HTTP/2 with 415. quorate serves all paths over HTTP/2.
- A failed stream's last line also has \`http_code\`.
- quorate closes WebSockets with a reason, and also serves unary calls over them.
- quorate refuses requests and WebSockets from [foreign web pages](security.md#web-pages) with 403. etcd executes them, and \`--cors=*\` restores that.
`;

export const DISCOVERY = `- With \`--discovery-srv\` and no \`--peer-trusted-ca-file\`, peer certificates must be valid for the discovery domain at every start. etcd
  requires this only at the first start.
- A member that lost its data does not bootstrap its cluster again through \`--discovery-token\`, although etcd allows it. The same check applies
  to \`--initial-cluster\`, if that lists other members ([raft.md](internals/raft.md#members-without-data)).
`;
