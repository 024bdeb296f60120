import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { refuseClearText, type Secret } from '../../foundation/clear-text.ts'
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
   * both `cert` and `key` if etcd requires client certificates. `false`, like the prefix `http://`, allows
   * sending the password beyond this machine without TLS.
   */
  readonly tls?: EtcdTls | false | undefined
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
  tls: ['boolean', 'object'],
  keyPrefix: 'string',
}

const TLS_ADVICE = 'use "tls": { ca, cert, key }, or endpoints with https://'

const misplaced: Misplaced = {
  prefix: { meant: 'keyPrefix' },
  hosts: { meant: 'endpoints' },
  ssl: TLS_ADVICE,
  credentials: TLS_ADVICE,
  auth: 'use "username" and "password"',
}

const PASSWORD: Secret = { name: 'the password of etcd', advice: 'use endpoints with https://, or pass tls' }

/** Validates the options and parses the endpoints, without connecting. */
export function readEndpoints(options: EtcdOptions): readonly Endpoint[] {
  checkNames('the options of etcd', options, names, misplaced)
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
  if (tls && (tls.cert === undefined) !== (tls.key === undefined)) {
    refuseArgument('one of tls.cert and tls.key is missing', 'pass both or neither')
  }
  if (keyPrefix !== undefined && Buffer.byteLength(keyPrefix) > KEY_PREFIX_BYTES_MAX) {
    refuseArgument(
      `the keyPrefix has ${Buffer.byteLength(keyPrefix)} bytes`,
      `at most ${KEY_PREFIX_BYTES_MAX} are allowed`,
    )
  }
  return endpoints.map((endpoint) => readEndpoint(endpoint, options))
}

function readEndpoint(endpoint: string, { tls, password }: EtcdOptions): Endpoint {
  if (String(endpoint).includes('@')) {
    refuseArgument(
      'an endpoint of etcd contains credentials',
      'pass username and password, or set DURE_ETCD_USERNAME and DURE_ETCD_PASSWORD for a command',
    )
  }
  const match = /^(?:(https?):\/\/)?([^/\s]+:\d{1,5})\/?$/.exec(endpoint)
  if (match === null) {
    refuseArgument(`the endpoint is ${described(endpoint)}`, "use host:port, for example '127.0.0.1:2379'")
  }
  const [, scheme, authority] = match
  if (scheme === 'http' && tls) {
    refuseArgument(
      `the endpoint ${described(endpoint)} does not use TLS, but the option tls is set`,
      'use https:// or omit tls',
    )
  }
  if (scheme === 'https' && tls === false)
    refuseArgument(`the endpoint ${described(endpoint)} uses TLS, but tls is false`, 'omit one of them')
  if (password !== undefined && scheme === undefined && !tls && tls !== false)
    refuseClearText(PASSWORD, [authority!])
  return { authority: authority!, tls: tls || (scheme === 'https' ? {} : undefined) }
}
