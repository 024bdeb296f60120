/** For `node:http`: a client that sends slowly holds a connection for so long and no longer. */
export const slowClientLimits = {
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  keepAliveTimeout: 10_000,
  connectionsCheckingInterval: 5_000,
  maxHeaderSize: 16 << 10,
}
