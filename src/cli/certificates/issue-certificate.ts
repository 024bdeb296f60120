// @peculiar/x509 requires this polyfill to be loaded first.
import 'reflect-metadata'
import { createHash, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { isIP } from 'node:net'
import * as x509 from '@peculiar/x509'
import { UNIT_MS } from '../../foundation/text/parse-duration.ts'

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

/** Certificates are backdated by this much, so that machines with slow clocks accept them. */
const BEFORE_MS = UNIT_MS.h

/** Issues a certificate (RFC 5280) for an ECDSA key. Without an issuer, the result is a self-signed certificate authority. */
export async function issueCertificate(request: CertificateRequest, issuer?: Issued): Promise<Issued> {
  const {
    name,
    hosts = [],
    days,
    key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey,
  } = request
  const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' })
  // A renewed authority must keep its name's encoding and its key identifier, because its certificates refer to both.
  const subject = new x509.Name([{ CN: [{ utf8String: name }] }])
  const keyId = new x509.SubjectKeyIdentifierExtension(createHash('sha1').update(publicKey).digest('hex'))
  const authority = issuer && new x509.X509Certificate(issuer.certificate)
  const signer = issuer?.key ?? key
  const algorithm = { name: 'ECDSA', namedCurve: signer.export({ format: 'jwk' }).crv!, hash: 'SHA-256' }
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: authority?.subjectName ?? subject,
    notBefore: new Date(Date.now() - BEFORE_MS),
    notAfter: new Date(Date.now() + days * UNIT_MS.d),
    publicKey,
    signingKey: signer.toCryptoKey(algorithm, false, ['sign']),
    signingAlgorithm: algorithm,
    extensions: [
      keyId,
      ...(authority === undefined ? authorityExtensions() : leafExtensions(authority, hosts)),
    ],
  })
  return { name, certificate: `${certificate.toString('pem')}\n`, key }
}

const authorityExtensions = (): x509.Extension[] => [
  new x509.BasicConstraintsExtension(true, undefined, true),
  new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
]

function leafExtensions(authority: x509.X509Certificate, hosts: readonly string[]): x509.Extension[] {
  const keyId = authority.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId
  const names = hosts.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const)
  return [
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
    ...(keyId === undefined ? [] : [new x509.AuthorityKeyIdentifierExtension(keyId)]),
    ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
  ]
}
