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
import { DureError } from '../../foundation/errors.ts'

/** Who may sign for others, and who this process is; all in PEM. A client that shows a token needs no certificate. */
export interface TlsIdentity {
  readonly ca: string | Buffer
  readonly cert?: string | Buffer | undefined
  readonly key?: string | Buffer | undefined
}

/** An identity that may be renewed while the process runs. The same object stands for the same certificates. */
export interface TlsSource {
  current(): TlsIdentity
}

/** How often files are looked at. */
const POLL_MS = 10_000

/** Of the files of an identity. */
type Paths = Readonly<{ ca: string; cert?: string; key?: string }>

/** Certificates in files, read again when they have changed. */
class TlsFiles implements TlsSource {
  readonly #paths: Paths
  #identity: TlsIdentity
  #changes: string
  #polledAtMs = performance.now()

  /** Throws `invalid` when one cannot be read. */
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
      // They are being replaced: the old ones are good until the new ones are there.
    }
    return this.#identity
  }

  /** Of each file: one that is put in place may be older than the others. */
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
    // Of two files one is replaced first: a certificate with the key of another one must not come into use.
    this.#readOrThrow(cert ?? ca, () => createSecureContext(tlsOptions(identity)))
    return identity
  }

  #readOrThrow<Value>(path: string, read: () => Value): Value {
    try {
      return read()
    } catch (cause) {
      const advice = 'dure certificates create makes them'
      throw new DureError(
        'invalid',
        `cannot read the certificate ${path} (${(cause as Error).message}): ${advice}`,
        { cause },
      )
    }
  }
}

/** In a directory as `dure certificates create` makes it: of `node-1`, or of a client. */
export const certificatesIn = (directory: string, name: string): TlsSource =>
  new TlsFiles({
    ca: join(directory, 'authority.crt'),
    cert: join(directory, `${name}.crt`),
    key: join(directory, `${name}.key`),
  })

/** Of a program: it may have no certificate of its own, and show a token. */
export const clientCertificatesIn = (directory: string): TlsSource =>
  existsSync(join(directory, 'client.crt'))
    ? certificatesIn(directory, 'client')
    : new TlsFiles({ ca: join(directory, 'authority.crt') })

/** The host names that a certificate was made for. */
export function hostNamesOf(identity: TlsIdentity | undefined): string[] {
  if (identity?.cert === undefined) return []
  const names = new X509Certificate(identity.cert).subjectAltName?.split(', ') ?? []
  return names.flatMap((name) => /^DNS:([\w.-]+)$/.exec(name)?.[1] ?? [])
}

/** Old versions of the protocol are refused. */
export const tlsOptions = ({ ca, cert, key }: TlsIdentity): SecureContextOptions => ({
  ca,
  ...(cert !== undefined && { cert, key }),
  minVersion: 'TLSv1.3',
})

/** Clients show a certificate or a token: who has neither is refused once it has spoken. */
export const serverOptions = (source: TlsSource): TlsOptions => ({
  ...tlsOptions(source.current()),
  requestCert: true,
  rejectUnauthorized: false,
})

/** Who comes next is shown the certificate that is there by then. */
export function renewCertificates(server: Server, source: TlsSource): void {
  let identity = source.current()
  // Before the server's own listener, which begins the handshake.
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

/** The number of the node whose certificate this is; undefined for that of a client. */
export const nodeOf = (certificate: PeerCertificate): number | undefined =>
  nodeOfName(nameOf(certificate) ?? '')

/** The name in the certificate at the other end of a connection; undefined where our authority has signed none. */
export function peerNameOf(socket: object): string | undefined {
  if (!('getPeerCertificate' in socket)) return undefined
  const { authorized, getPeerCertificate } = socket as TLSSocket
  return authorized ? nameOf(getPeerCertificate.call(socket)) : undefined
}

/** The number of the node at the other end of a connection; undefined for a client, and where there is no TLS. */
export const peerNodeOf = (socket: object): number | undefined => nodeOfName(peerNameOf(socket) ?? '')

/** What a person should hear of a handshake that failed; undefined for a connection that merely broke. */
export function tlsProblem(address: string, error: Error | undefined): DureError | undefined {
  const code = String((error as { readonly code?: unknown } | undefined)?.code ?? '')
  if (!/^(ERR_SSL|ERR_TLS|CERT_|SELF_SIGNED|DEPTH_ZERO|UNABLE_TO)/.test(code)) return undefined
  const advice = 'both sides need certificates of the same authority (dure certificates create)'
  return new DureError('wrong-cluster', `no secure connection to ${address} (${error!.message}): ${advice}`, {
    cause: error,
  })
}
