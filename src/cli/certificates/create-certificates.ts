import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DureError } from '../../foundation/errors.ts'
import { isResourceName } from '../../foundation/resource-name.ts'
import { UNIT_MS } from '../../foundation/text/parse-duration.ts'
import { nodeOfName } from '../../runtime/node/network/tls.ts'
import { toFileName } from '../../runtime/node/platform/files.ts'
import { type CertificateRequest, type Issued, issueCertificate } from './issue-certificate.ts'

const AUTHORITY = 'authority'
const AUTHORITY_NAME = 'Dure authority'
const AUTHORITY_DAYS = 3_650
const LOOPBACK = ['localhost', '127.0.0.1']

export interface CertificatesPlan {
  readonly directory: string
  /** Nodes 1 to `nodes` get a certificate, whether or not they have one. */
  readonly nodes: number
  /** One host per node. If empty, a renewed certificate keeps its current hosts. */
  readonly hosts: readonly string[]
  /** Hosts that are added to the certificate of every node. */
  readonly sharedHosts?: readonly string[]
  /** Users who authenticate by certificate instead of a token. */
  readonly users?: readonly string[]
  readonly days: number
}

export interface Created {
  /** Whether the certificate authority already existed. */
  readonly isRenewal: boolean
  readonly names: readonly string[]
  /** The certificates in the directory that this command cannot renew. */
  readonly foreign: readonly string[]
}

/**
 * Creates a certificate authority if there is none, and issues the certificates of the plan. It also renews every
 * other certificate in the directory that the authority has signed.
 */
export async function createCertificates(plan: CertificatesPlan): Promise<Created> {
  const { directory, nodes, hosts, sharedHosts = [], users = [], days } = plan
  users.forEach(checkUser)
  const isNewDirectory = mkdirSync(directory, { recursive: true, mode: 0o700 }) !== undefined
  // The default directory is often inside a checkout. In an existing directory, its owner decides what Git ignores.
  if (isNewDirectory) writeFileSync(join(directory, '.gitignore'), '*.key\n')
  const pathOf = (name: string): string => join(directory, `${name}.crt`)
  const isRenewal = existsSync(pathOf(AUTHORITY))
  const authority = isRenewal
    ? readAuthority(directory)
    : await issueCertificate({ name: AUTHORITY_NAME, days: AUTHORITY_DAYS })
  if (!isRenewal) write(directory, AUTHORITY, authority)
  const existing = namesIn(directory)
  const planned = [...Array.from({ length: nodes }, (_, i) => `node-${i + 1}`), 'client', ...users]
  const foreign = existing.filter((name) => !planned.includes(name) && !isOwn(pathOf(name), name, authority))
  const names = [...new Set([...planned, ...existing])].filter((name) => !foreign.includes(name))
  const requests = names.map((name): CertificateRequest => {
    const node = nodeOfName(name)
    if (node === undefined) return { name, days }
    const own = hosts[node - 1] === undefined ? hostsIn(pathOf(name)) : [hosts[node - 1]!]
    return { name, hosts: [...new Set([...LOOPBACK, ...own, ...sharedHosts])], days }
  })
  for (const request of requests) write(directory, request.name, await issueCertificate(request, authority))
  const endsMs = Date.parse(readCertificate(pathOf(AUTHORITY)).validTo)
  if (!isRenewal || endsMs >= Date.now() + days * UNIT_MS.d) return { isRenewal, names, foreign }
  // A file with several certificates is in the middle of a rotation, or holds a chain.
  if (authority.name !== AUTHORITY_NAME || authority.certificate.split('BEGIN CERTIFICATE').length > 2)
    return { isRenewal, names, foreign: [...foreign, AUTHORITY] }
  // With the same name and key, the old and the new authority accept each other's certificates.
  const renewed = await issueCertificate({ name: authority.name, key: authority.key, days: AUTHORITY_DAYS })
  writeFileSync(pathOf(AUTHORITY), renewed.certificate)
  return { isRenewal, names: [...names, AUTHORITY], foreign }
}

/** The number of nodes that have a certificate from the directory's authority. */
export function countNodes(directory: string): number {
  if (!existsSync(join(directory, `${AUTHORITY}.crt`))) return 0
  const authority = readAuthority(directory)
  return namesIn(directory).filter(
    (name) => nodeOfName(name) !== undefined && isOwn(join(directory, `${name}.crt`), name, authority),
  ).length
}

const namesIn = (directory: string): string[] =>
  readdirSync(directory)
    .flatMap((file) => /^(.+)\.crt$/.exec(file)?.[1] ?? [])
    .filter((name) => name !== AUTHORITY)
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))

/** Whether the authority issued this file under its name. Renewing any other file would grant access to its name. */
function isOwn(path: string, name: string, { key }: Issued): boolean {
  try {
    const certificate = readCertificate(path)
    return certificate.subject === `CN=${name}` && certificate.verify(createPublicKey(key))
  } catch {
    // The command names the file as not renewed.
    return false
  }
}

function readCertificate(path: string): X509Certificate {
  const content = readFileSync(path)
  try {
    return new X509Certificate(content)
  } catch (cause) {
    throw new DureError('invalid', `${path} is not a valid certificate: restore it from a copy`, { cause })
  }
}

function hostsIn(path: string): string[] {
  if (!existsSync(path)) return []
  const names = readCertificate(path).subjectAltName?.split(', ') ?? []
  return names
    .map((name) => name.replace(/^(DNS|IP Address):/, ''))
    .filter((host) => !LOOPBACK.includes(host))
}

/**
 * Validates the user name for a certificate. It rejects `client` and node names, because a certificate with such a name
 * has full access.
 */
function checkUser(name: string): void {
  if (isResourceName(name) && toFileName(name) !== name)
    throw new DureError(
      'invalid',
      `cannot create ${name}.key, because Windows reserves that name: choose another`,
    )
  if (isResourceName(name) && name !== AUTHORITY && name !== 'client' && nodeOfName(name) === undefined)
    return
  const advice = 'use lower-case letters, digits and dashes; client, authority and node-N are reserved'
  throw new DureError(
    'invalid',
    `a user's certificate cannot have the name ${JSON.stringify(name)}: ${advice}`,
  )
}

function readAuthority(directory: string): Issued {
  const certificate = readFileSync(join(directory, `${AUTHORITY}.crt`), 'utf8')
  const path = join(directory, `${AUTHORITY}.key`)
  if (!existsSync(path)) {
    const advice = 'restore the key, or choose another directory to create a new authority'
    throw new DureError('invalid', `${directory} has an authority without its key (${path}): ${advice}`)
  }
  const name = /^CN=(.*)$/m.exec(readCertificate(join(directory, `${AUTHORITY}.crt`)).subject)?.[1] ?? ''
  const key = createPrivateKey(readFileSync(path))
  if (key.asymmetricKeyType !== 'ec')
    throw new DureError(
      'invalid',
      `${path} is not an ECDSA key: issue certificates with the tool that created it`,
    )
  return { name, certificate, key }
}

function write(directory: string, file: string, { certificate, key }: Issued): void {
  writeFileSync(join(directory, `${file}.key`), key.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 })
  writeFileSync(join(directory, `${file}.crt`), certificate)
}
