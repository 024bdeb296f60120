import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import {
  createSecureContext,
  type PeerCertificate,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
  type TlsOptions,
} from 'node:tls'
import type { Secret } from '../../../foundation/clear-text.ts'
import { DureError } from '../../../foundation/errors.ts'

export const TOKEN: Secret = {
  name: 'the token',
  advice: 'pass tls: { ca }, or --certificates for a command',
}

/**
 * The certificate authority, and this process's certificate and key, all in PEM. A client with a token needs no
 * certificate.
 */
export interface TlsIdentity {
  readonly ca: string | Buffer
  readonly cert?: string | Buffer | undefined
  readonly key?: string | Buffer | undefined
}

/**
 * Provides TLS certificates that may be renewed while the process runs. `current` returns the same object until the
 * certificates change.
 */
export interface TlsSource {
  current(): TlsIdentity
}

/** How often the certificate files are checked for changes. */
const POLL_MS = 10_000

/** The paths of the CA certificate, the process's own certificate and its private key. */
type Paths = Readonly<{ ca: string; cert?: string; key?: string }>

/** Certificates in files, read again when they have changed. */
class TlsFiles implements TlsSource {
  readonly #paths: Paths
  #identity: TlsIdentity
  #changes: string
  #polledAtMs = performance.now()

  /** Throws `invalid` if a file cannot be read. */
  constructor(paths: Paths) {
    this.#paths = paths
    this.#changes = this.#lastChanges()
    this.#identity = this.#read()
  }

  current(): TlsIdentity {
    if (performance.now() - this.#polledAtMs < POLL_MS) return this.#identity
    this.#polledAtMs = performance.now()
    try {
      const changes = this.#lastChanges()
      if (changes !== this.#changes) {
        this.#identity = this.#read()
        this.#changes = changes
      }
    } catch {
      // The files are being replaced. Keep using the old certificates until the new ones are complete.
    }
    return this.#identity
  }

  /**
   * Returns the modification times of all certificate files, to detect a change. The newest time alone would not do,
   * because a newly installed file may be older than the others.
   */
  #lastChanges(): string {
    return Object.values(this.#paths)
      .map((path) => this.#readOrThrow(path, () => statSync(path).mtimeMs))
      .join()
  }

  #read(): TlsIdentity {
    const { ca, cert, key } = this.#paths
    const read = (path: string) => this.#readOrThrow(path, () => readFileSync(path))
    const identity =
      cert === undefined || key === undefined
        ? { ca: read(ca) }
        : { ca: read(ca), cert: read(cert), key: read(key) }
    // Check that the certificate matches the private key, because their two files are not replaced atomically.
    this.#readOrThrow(cert ?? ca, () => createSecureContext(tlsOptions(identity)))
    return identity
  }

  #readOrThrow<Value>(path: string, read: () => Value): Value {
    try {
      return read()
    } catch (cause) {
      const advice = 'create certificates with dure certificates create'
      throw new DureError(
        'invalid',
        `cannot read the certificate ${path} (${(cause as Error).message}): ${advice}`,
        { cause },
      )
    }
  }
}

/**
 * Loads the certificate called `name`, such as `node-1` or `client`, from a directory created by `dure certificates
 * create`.
 */
export const certificatesIn = (directory: string, name: string): TlsSource =>
  new TlsFiles({
    ca: join(directory, 'authority.crt'),
    cert: join(directory, `${name}.crt`),
    key: join(directory, `${name}.key`),
  })

/**
 * Loads a client's TLS files from a directory. The client certificate is optional, because a client may use a token.
 */
export const clientCertificatesIn = (directory: string): TlsSource =>
  existsSync(join(directory, 'client.crt'))
    ? certificatesIn(directory, 'client')
    : new TlsFiles({ ca: join(directory, 'authority.crt') })

/** The DNS names in a certificate. */
export function hostNamesOf(identity: TlsIdentity | undefined): string[] {
  if (identity?.cert === undefined) return []
  const names = new X509Certificate(identity.cert).subjectAltName?.split(', ') ?? []
  return names.flatMap((name) => /^DNS:([\w.-]+)$/.exec(name)?.[1] ?? [])
}

/** Requires TLS 1.3. */
export const tlsOptions = ({ ca, cert, key }: TlsIdentity): SecureContextOptions => ({
  ca,
  ...(cert !== undefined && { cert, key }),
  minVersion: 'TLSv1.3',
})

/**
 * The TLS options of a server. TLS accepts clients without a certificate, because they may authenticate with a token. A
 * client with neither is refused later, during Dure's own handshake.
 */
export const serverOptions = (source: TlsSource): TlsOptions => ({
  ...tlsOptions(source.current()),
  requestCert: true,
  rejectUnauthorized: false,
})

/** Makes each new connection use the current certificate. */
export function renewCertificates(server: Server, source: TlsSource): void {
  let identity = source.current()
  // Prepended, so that the certificate is replaced before the server's own listener begins the TLS handshake.
  server.prependListener('connection', () => {
    const current = source.current()
    if (current === identity) return
    identity = current
    server.setSecureContext(tlsOptions(identity))
  })
}

const NODE = /^node-(\d{1,5})$/

function nameOf(certificate: PeerCertificate): string | undefined {
  const name = certificate.subject?.CN
  return Array.isArray(name) ? name[0] : name
}

export function nodeOfName(name: string): number | undefined {
  const found = NODE.exec(name)
  return found === null ? undefined : Number(found[1])
}

/** The ID of the node that a certificate identifies; undefined for a client certificate. */
export const nodeOf = (certificate: PeerCertificate): number | undefined =>
  nodeOfName(nameOf(certificate) ?? '')

/** The name in the peer's certificate; undefined unless our authority signed it. */
export function peerNameOf(socket: object): string | undefined {
  if (!('getPeerCertificate' in socket)) return undefined
  const { authorized, getPeerCertificate } = socket as TLSSocket
  return authorized ? nameOf(getPeerCertificate.call(socket)) : undefined
}

/** The node ID of the peer; undefined for a client, or without TLS. */
export const peerNodeOf = (socket: object): number | undefined => nodeOfName(peerNameOf(socket) ?? '')

/** The error to report for a failed TLS handshake; undefined for an ordinary broken connection. */
export function tlsProblem(address: string, error: Error | undefined): DureError | undefined {
  const code = String((error as { readonly code?: unknown } | undefined)?.code ?? '')
  if (!/^(ERR_SSL|ERR_TLS|CERT_|SELF_SIGNED|DEPTH_ZERO|UNABLE_TO)/.test(code)) return undefined
  const advice = 'both sides need certificates from the same certificate authority (dure certificates create)'
  return new DureError('wrong-cluster', `no secure connection to ${address} (${error!.message}): ${advice}`, {
    cause: error,
  })
}
