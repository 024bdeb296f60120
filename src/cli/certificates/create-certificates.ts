import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DureError } from '../../foundation/errors.ts'
import { isResourceName } from '../../foundation/resource-name.ts'
import { nodeOfName } from '../../runtime/node/tls.ts'
import { type CertificateRequest, type Issued, issueCertificate } from './issue-certificate.ts'

const AUTHORITY = 'authority'
const AUTHORITY_DAYS = 3_650
const LOOPBACK = ['localhost', '127.0.0.1']

export interface CertificatesPlan {
  readonly directory: string
  readonly nodes: number
  /** One for each node. Without any, a renewed certificate keeps the hosts that it has. */
  readonly hosts: readonly string[]
  /** Users that show a certificate in place of a token. */
  readonly users?: readonly string[]
  readonly days: number
}

export interface Created {
  /** Whether the authority was there before. */
  readonly isRenewal: boolean
  readonly names: readonly string[]
}

/** Writes an authority, unless there is one, and new certificates for nodes and clients. */
export function createCertificates({ directory, nodes, hosts, users = [], days }: CertificatesPlan): Created {
  users.forEach(checkUser)
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const isRenewal = existsSync(join(directory, `${AUTHORITY}.crt`))
  const authority = isRenewal
    ? readAuthority(directory)
    : issueCertificate({ name: 'Dure authority', days: AUTHORITY_DAYS })
  if (!isRenewal) write(directory, AUTHORITY, authority)
  const requests: CertificateRequest[] = Array.from({ length: nodes }, (_, i) => ({
    name: `node-${i + 1}`,
    hosts: [
      ...LOOPBACK,
      ...(hosts[i] === undefined ? hostsIn(join(directory, `node-${i + 1}.crt`)) : [hosts[i]]),
    ],
    days,
  }))
  for (const name of ['client', ...users]) requests.push({ name, days })
  for (const request of requests) write(directory, request.name, issueCertificate(request, authority))
  return { isRenewal, names: requests.map(({ name }) => name) }
}

function hostsIn(path: string): string[] {
  if (!existsSync(path)) return []
  const names = new X509Certificate(readFileSync(path)).subjectAltName?.split(', ') ?? []
  return names
    .map((name) => name.replace(/^(DNS|IP Address):/, ''))
    .filter((host) => !LOOPBACK.includes(host))
}

/** A certificate with the name of a node, or with `client`, would allow everything. */
function checkUser(name: string): void {
  if (isResourceName(name) && name !== AUTHORITY && name !== 'client' && nodeOfName(name) === undefined)
    return
  const advice = 'use lower-case letters, digits and dashes, and none of client, authority and node-1'
  throw new DureError(
    'invalid',
    `a user's certificate cannot have the name ${JSON.stringify(name)}: ${advice}`,
  )
}

function readAuthority(directory: string): Issued {
  const certificate = readFileSync(join(directory, `${AUTHORITY}.crt`), 'utf8')
  const path = join(directory, `${AUTHORITY}.key`)
  if (!existsSync(path)) {
    const advice = 'bring it back from where you keep it, or choose another directory for a new authority'
    throw new DureError('invalid', `${directory} has an authority without its key (${path}): ${advice}`)
  }
  const name = /^CN=(.*)$/m.exec(new X509Certificate(certificate).subject)?.[1] ?? ''
  return { name, certificate, key: createPrivateKey(readFileSync(path)) }
}

function write(directory: string, file: string, { certificate, key }: Issued): void {
  writeFileSync(join(directory, `${file}.key`), key.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 })
  writeFileSync(join(directory, `${file}.crt`), certificate)
}
