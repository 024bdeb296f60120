import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
} from 'node:crypto'
import { isIP, isIPv4 } from 'node:net'
import { bitString, der, integer, objectId, octetString, sequence, time, utf8String } from './der.ts'

/** A certificate in PEM format, and its private key. */
export interface Issued {
  readonly name: string
  readonly certificate: string
  readonly key: KeyObject
}

export interface CertificateRequest {
  /** The subject's common name. */
  readonly name: string
  /** Host names and IP addresses for the subject alternative name. */
  readonly hosts?: readonly string[]
  readonly days: number
  /** The private key to certify. By default, a new one. */
  readonly key?: KeyObject
}

const oid = {
  commonName: '2.5.4.3',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  subjectKeyId: '2.5.29.14',
  keyUsage: '2.5.29.15',
  alternativeName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyId: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  server: '1.3.6.1.5.5.7.3.1',
  client: '1.3.6.1.5.5.7.3.2',
} as const

/** Certificates are backdated by this much, so that machines with slow clocks accept them. */
const BEFORE_MS = 60 * 60_000
const DAY_MS = 24 * 60 * 60_000
const TRUE = der(0x01, Buffer.of(0xff))

/**
 * Issues a certificate (RFC 5280) for a P-256 key. Without an issuer, the result is a self-signed certificate
 * authority. The encoding is implemented here because Node cannot create certificates, and a package for that would add
 * a dozen dependencies.
 */
export function issueCertificate(request: CertificateRequest, issuer?: Issued): Issued {
  const {
    name,
    hosts = [],
    days,
    key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey,
  } = request
  const publicKey = createPublicKey(key)
  const algorithm = sequence(objectId(oid.ecdsaWithSha256))
  const now = Date.now()
  const extensions =
    issuer === undefined
      ? [
          extension(oid.basicConstraints, sequence(TRUE), true),
          // The key usage bits keyCertSign and cRLSign.
          extension(oid.keyUsage, der(0x03, Buffer.of(1, 0x06)), true),
        ]
      : [
          // The key usage bit digitalSignature.
          extension(oid.keyUsage, der(0x03, Buffer.of(7, 0x80)), true),
          extension(oid.extendedKeyUsage, sequence(objectId(oid.server), objectId(oid.client))),
          extension(oid.authorityKeyId, sequence(der(0x80, keyIdOf(createPublicKey(issuer.key))))),
          ...(hosts.length === 0 ? [] : [extension(oid.alternativeName, sequence(...hosts.map(hostName)))]),
        ]
  const serial = randomBytes(16)
  // The serial number must be positive and have no leading zeros.
  serial[0] = (serial[0]! & 0x3f) | 0x40
  const unsigned = sequence(
    der(0xa0, integer(Buffer.of(2))),
    integer(serial),
    algorithm,
    named(issuer?.name ?? name),
    sequence(time(new Date(now - BEFORE_MS)), time(new Date(now + days * DAY_MS))),
    named(name),
    publicKey.export({ type: 'spki', format: 'der' }),
    der(0xa3, sequence(extension(oid.subjectKeyId, octetString(keyIdOf(publicKey))), ...extensions)),
  )
  const signature = sign('sha256', unsigned, issuer?.key ?? key)
  return { name, certificate: pem(sequence(unsigned, algorithm, bitString(signature))), key }
}

const extension = (id: string, value: Uint8Array, isCritical = false): Uint8Array =>
  sequence(objectId(id), ...(isCritical ? [TRUE] : []), octetString(value))

const named = (name: string): Uint8Array =>
  sequence(der(0x31, sequence(objectId(oid.commonName), utf8String(name))))

const keyIdOf = (publicKey: KeyObject): Uint8Array =>
  createHash('sha1')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest()

function hostName(host: string): Uint8Array {
  if (isIP(host) === 0) return der(0x82, Buffer.from(host))
  if (isIPv4(host)) return der(0x87, Buffer.from(host.split('.').map(Number)))
  // Expand "::" to get all eight groups.
  const [head = '', tail] = host.split('::')
  const groups = (part: string): number[] =>
    part === '' ? [] : part.split(':').map((group) => Number.parseInt(group, 16))
  const [first, last] = [groups(head), tail === undefined ? [] : groups(tail)]
  const all = [...first, ...new Array<number>(8 - first.length - last.length).fill(0), ...last]
  return der(0x87, Buffer.from(all.flatMap((group) => [group >> 8, group & 0xff])))
}

function pem(bytes: Uint8Array): string {
  const lines = Buffer.from(bytes)
    .toString('base64')
    .match(/.{1,64}/g)!
  return `-----BEGIN CERTIFICATE-----\n${lines.join('\n')}\n-----END CERTIFICATE-----\n`
}
