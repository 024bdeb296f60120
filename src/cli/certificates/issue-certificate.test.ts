import { X509Certificate } from 'node:crypto'
import { expect, test } from 'vitest'
import { issueCertificate } from './issue-certificate.ts'

test('certificates are valid for their hosts, and signed by their authority', async () => {
  const authority = await issueCertificate({ name: 'An authority', days: 3_650 })
  const hosts = ['a.example', '10.0.0.1', '::1', 'fd00::1:2']
  const node = await issueCertificate({ name: 'node-1', hosts, days: 36_500 }, authority)
  const [signer, found] = [authority, node].map(({ certificate }) => new X509Certificate(certificate))
  expect([signer!.ca, found!.ca]).toEqual([true, false])
  expect(found!.checkIssued(signer!)).toBe(true)
  expect(found!.verify(signer!.publicKey)).toBe(true)
  expect(found!.checkPrivateKey(node.key)).toBe(true)
  expect(found!.subject).toBe('CN=node-1')
  expect(found!.checkHost('a.example')).toBe('a.example')
  for (const ip of hosts.slice(1)) expect(found!.checkIP(ip)).toBe(ip)
  expect(found!.checkHost('b.example')).toBeUndefined()
  expect(new Date(found!.validTo).getUTCFullYear()).toBeGreaterThan(2_100)
  const other = await issueCertificate({ name: 'An authority', days: 1 })
  expect(found!.verify(new X509Certificate(other.certificate).publicKey)).toBe(false)
})
