import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DureError } from '../../foundation/errors.ts'
import { isResourceName } from '../../foundation/resource-name.ts'
import { nodeOfName } from '../../runtime/node/network/tls.ts'
import { toFileName } from '../../runtime/node/platform/files.ts'
import { type CertificateRequest, type Issued, issueCertificate } from './issue-certificate.ts'

const AUTHORITY = 'authority'
const AUTHORITY_DAYS = 3_650
const LOOPBACK = ['localhost', '127.0.0.1']

export interface CertificatesPlan {
  readonly directory: string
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
}

/** Creates a certificate authority if there is none, and issues new certificates for nodes and clients. */
export function createCertificates(plan: CertificatesPlan): Created {
  const { directory, nodes, hosts, sharedHosts = [], users = [], days } = plan
  users.forEach(checkUser)
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const isRenewal = existsSync(join(directory, `${AUTHORITY}.crt`))
  const authority = isRenewal
    ? readAuthority(directory)
    : issueCertificate({ name: 'Dure authority', days: AUTHORITY_DAYS })
  if (!isRenewal) write(directory, AUTHORITY, authority)
  const requests = Array.from({ length: nodes }, (_, i): CertificateRequest => {
    const name = `node-${i + 1}`
    const own = hosts[i] === undefined ? hostsIn(join(directory, `${name}.crt`)) : [hosts[i]]
    return { name, hosts: [...new Set([...LOOPBACK, ...own, ...sharedHosts])], days }
  })
  for (const name of ['client', ...users]) requests.push({ name, days })
  for (const request of requests) write(directory, request.name, issueCertificate(request, authority))
  return { isRenewal, names: requests.map(({ name }) => name) }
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
  return { name, certificate, key: createPrivateKey(readFileSync(path)) }
}

function write(directory: string, file: string, { certificate, key }: Issued): void {
  writeFileSync(join(directory, `${file}.key`), key.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 })
  writeFileSync(join(directory, `${file}.crt`), certificate)
}
