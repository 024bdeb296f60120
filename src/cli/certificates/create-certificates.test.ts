import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { UNIT_MS } from '../../foundation/text/parse-duration.ts'
import { runInProcess } from '../testing/run-in-process.ts'
import { createCertificates } from './create-certificates.ts'
import { issueCertificate } from './issue-certificate.ts'

function folder() {
  const directory = temporaryDirectory('certificates')
  const read = (name: string) => new X509Certificate(readFileSync(join(directory, `${name}.crt`)))
  const daysOf = (name: string) => Math.round((Date.parse(read(name).validTo) - Date.now()) / UNIT_MS.d)
  return { plan: { directory, nodes: 3, hosts: [], days: 365 }, read, daysOf }
}

test('a renewal covers every certificate of the authority, keeps their hosts, and names the others', async () => {
  const { plan, read, daysOf } = folder()
  await createCertificates({ ...plan, nodes: 5, users: ['billing'], sharedHosts: ['db.example'], days: 7 })
  const stranger = await issueCertificate(
    { name: 'admin', days: 7 },
    await issueCertificate({ name: 'other', days: 7 }),
  )
  writeFileSync(join(plan.directory, 'admin.crt'), stranger.certificate)
  const { names, foreign } = await createCertificates(plan)
  expect(names).toEqual(['node-1', 'node-2', 'node-3', 'client', 'billing', 'node-4', 'node-5'])
  expect(names.map(daysOf)).toEqual(names.map(() => 365))
  expect(read('node-5').checkHost('db.example')).toBe('db.example')
  expect([foreign, daysOf('admin')]).toEqual([['admin'], 7])
})

test('an authority that would expire first is renewed, and old and new certificates accept each other', async () => {
  const { plan, read, daysOf } = folder()
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() - 3_500 * UNIT_MS.d)
  await createCertificates(plan)
  clock.mockRestore()
  const old = { authority: read('authority'), node: read('node-1') }
  expect((await createCertificates(plan)).names).toContain('authority')
  expect(daysOf('authority')).toBe(3_650)
  expect(old.node.checkIssued(read('authority')) && old.node.verify(read('authority').publicKey)).toBe(true)
  expect(read('node-1').verify(old.authority.publicKey)).toBe(true)
})

test('a renewal adds nodes only if --nodes asks for them', async () => {
  const { plan, read } = folder()
  const nodesAfter = async (...args: readonly string[]) =>
    (await runInProcess(['certificates', 'create', '--out', plan.directory, ...args])).stderr.match(
      /node-\d/g,
    )
  expect(await nodesAfter('--nodes', '1')).toEqual(['node-1'])
  expect(await nodesAfter()).toEqual(['node-1'])
  expect(await nodesAfter('--hosts', 'a.example')).toEqual(['node-1'])
  expect(read('node-1').checkHost('a.example')).toBe('a.example')
  expect(await nodesAfter('--nodes', '3')).toEqual(['node-1', 'node-2', 'node-3'])
  rmSync(join(plan.directory, 'node-2.crt'))
  expect(await nodesAfter()).toEqual(['node-1', 'node-3'])
  // A new authority has nothing to renew.
  rmSync(join(plan.directory, 'authority.crt'))
  expect(await nodesAfter()).toEqual(['node-1', 'node-2', 'node-3'])
})

test('a host or an authority that no certificate can be issued for is refused', async () => {
  const { plan } = folder()
  const create = (...args: string[]) =>
    runInProcess(['certificates', 'create', '--out', plan.directory, ...args])
  expect(await create('--shared-hosts', '서울.example')).toMatchObject({
    code: 64,
    stderr: expect.stringContaining('Punycode'),
  })
  await createCertificates(plan)
  const { privateKey } = generateKeyPairSync('ed25519')
  writeFileSync(join(plan.directory, 'authority.key'), privateKey.export({ type: 'pkcs8', format: 'pem' }))
  expect(await create()).toMatchObject({ code: 64, stderr: expect.stringContaining('is not an ECDSA key') })
})
