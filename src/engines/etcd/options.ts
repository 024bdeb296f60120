import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

export interface EtcdOptions {
  /** Some or all of the members, as `host:port`. The prefix `https://` enables TLS with the system's certificate authorities. */
  readonly endpoints: readonly string[]
  /** Required, together with `password`, if etcd has authentication enabled. */
  readonly username?: string
  /** The password of `username`. */
  readonly password?: string
  /**
   * `{ ca, cert, key, servername }`, with the certificates and the key in PEM. If present, all connections use TLS. Set
   * both `cert` and `key` if etcd requires client certificates.
   */
  readonly tls?: EtcdTls
  /** A prefix for every key, so that several programs can share one etcd. Empty by default. */
  readonly keyPrefix?: string
}

export interface EtcdTls {
  /** The certificate authorities for the servers' certificates. Defaults to the system's. */
  readonly ca?: string | Buffer
  readonly cert?: string | Buffer
  readonly key?: string | Buffer
  /** The name to verify in the servers' certificates, if it differs from the endpoint's host. */
  readonly servername?: string
}

export interface Endpoint {
  /** The endpoint, as `host:port`. */
  readonly authority: string
  readonly tls: EtcdTls | undefined
}

const KEY_PREFIX_BYTES_MAX = 1_024

const names: Names<EtcdOptions> = {
  endpoints: true,
  username: true,
  password: true,
  tls: true,
  keyPrefix: true,
}

/** Validates the options and parses the endpoints, without connecting. */
export function readEndpoints(options: EtcdOptions): readonly Endpoint[] {
  checkNames('the options of etcd', options, names, { prefix: { meant: 'keyPrefix' } })
  const { endpoints, username, password, tls, keyPrefix } = options
  if (endpoints !== undefined && !Array.isArray(endpoints)) {
    refuseArgument(`endpoints is ${described(endpoints)}`, "pass an array, for example ['127.0.0.1:2379']")
  }
  if (endpoints === undefined || endpoints.length === 0) {
    refuseArgument('no endpoint of etcd was given', "pass at least one, for example '127.0.0.1:2379'")
  }
  if ((username === undefined) !== (password === undefined)) {
    refuseArgument('one of username and password is missing', 'pass both or neither')
  }
  if ((tls?.cert === undefined) !== (tls?.key === undefined)) {
    refuseArgument('one of tls.cert and tls.key is missing', 'pass both or neither')
  }
  if (keyPrefix !== undefined && Buffer.byteLength(keyPrefix) > KEY_PREFIX_BYTES_MAX) {
    refuseArgument(
      `the keyPrefix has ${Buffer.byteLength(keyPrefix)} bytes`,
      `at most ${KEY_PREFIX_BYTES_MAX} are allowed`,
    )
  }
  return endpoints.map((endpoint) => readEndpoint(endpoint, tls))
}

function readEndpoint(endpoint: string, tls: EtcdTls | undefined): Endpoint {
  // Discard any `user:password@` before the host. These credentials are not sent to etcd, and must not appear in
  // errors.
  const match = /^(?:(https?):\/\/)?(?:[^/\s]*@)?([^/@\s]+:\d{1,5})\/?$/.exec(endpoint)
  if (match === null) {
    refuseArgument(`the endpoint is ${described(endpoint)}`, "use host:port, for example '127.0.0.1:2379'")
  }
  const [, scheme, authority] = match
  if (scheme === 'http' && tls !== undefined) {
    refuseArgument(
      `the endpoint ${described(endpoint)} does not use TLS, but the option tls is set`,
      'use https:// or omit tls',
    )
  }
  return { authority: authority!, tls: tls ?? (scheme === 'https' ? {} : undefined) }
}
