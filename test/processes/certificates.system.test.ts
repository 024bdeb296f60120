import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { get, request } from 'node:https'
import { join } from 'node:path'
import { afterAll, expect, test, vi } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { consolePage } from '../../src/dashboard/api/page-html.ts'
import { open } from '../../src/entries/index.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { createLog } from '../../src/server/log/log.ts'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { type RunningNode, runNode } from '../../src/server/process/run-node.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const directory = temporaryDirectory('certificates')
const certificates = join(directory, 'certificates')
const running: RunningNode[] = []
afterAll(() => Promise.all(running.map((node) => node.stop())))

test.each(['client', 'node-4', 'authority', '../up'])(
  'a user gets no certificate with the name %s',
  async (name) => {
    const { stderr } = await runInProcess(['certificates', 'create', '--users', name, '--out', certificates])
    expect(stderr).toContain('cannot have the name')
  },
)

test('nodes keep their hosts when the certificate of a user is added', async () => {
  const out = join(directory, 'renewed')
  const hostsAfter = async (...options: readonly string[]) => {
    expect(await runInProcess(['certificates', 'create', ...options, '--out', out])).toMatchObject({
      code: 0,
    })
    return [1, 2, 3].map(
      (node) => new X509Certificate(readFileSync(join(out, `node-${node}.crt`))).subjectAltName,
    )
  }
  const before = await hostsAfter('--hosts', 'a.example,10.0.0.2,fd00::3')
  expect(await hostsAfter('--users', 'billing')).toEqual(before)
})

test('shared hosts are in the certificate of every node, once, also after a renewal', async () => {
  const out = join(directory, 'shared')
  const create = ['certificates', 'create', '--nodes', '2', '--shared-hosts', 'db,db.example', '--out', out]
  for (const options of [['--hosts', 'a.example,b.example'], []])
    expect(await runInProcess([...create, ...options])).toMatchObject({ code: 0 })
  expect(new X509Certificate(readFileSync(join(out, 'node-2.crt'))).subjectAltName).toBe(
    'DNS:localhost, IP Address:127.0.0.1, DNS:b.example, DNS:db, DNS:db.example',
  )
})

test('three nodes beyond loopback serve only clients that have a certificate', async () => {
  const { code, stderr } = await runInProcess([
    'certificates',
    'create',
    '--hosts',
    'a.example,b.example,c.example',
    '--users',
    'night',
    '--out',
    certificates,
  ])
  expect([code, stderr]).toEqual([0, expect.stringContaining('node-1, node-2, node-3, client')])
  const [http, ...peers] = (await freePorts(4)) as [number, number, number, number]
  const members = peers.map((port, i) => `${i + 1}=127.0.0.1:${port}`).join()
  for (const node of [1, 2, 3]) {
    const given = parseNodeArguments([
      '--node-id',
      `${node}`,
      '--cluster-id',
      'shop',
      '--directory',
      join(directory, `${node}`),
      '--members',
      members,
      // The first node serves HTTP on all addresses of the machine.
      '--http',
      node === 1 ? `0.0.0.0:${http}` : `127.0.0.1:${(await freePorts(1))[0]}`,
      '--initialize',
      '--found',
      '--certificates',
      certificates,
    ])
    running.push(
      await runNode(
        given,
        createLog({ level: 'error' }),
        (reason) => {
          throw reason
        },
        consolePage(),
      ),
    )
  }
  const read = (name: string) => readFileSync(join(certificates, name))
  const tls = { ca: read('authority.crt'), cert: read('client.crt'), key: read('client.key') }
  const connect = peers.map((port) => `127.0.0.1:${port}`)
  await using dure = await open({ connect, tls })
  const cities = dure.keyspace<number>('cities')
  await cities.put('seoul', 9_602_000)
  expect((await cities.get('seoul')).value).toBe(9_602_000)

  await using stranger = await open({ connect })
  await expect(stranger.keyspace('cities').get('seoul', { timeoutMs: 1_000 })).rejects.toMatchObject({
    outcome: 'failed',
  })
  const line = ['--connect', connect.join(), '--keyspace', 'cities', 'get', 'seoul']
  const { connectRemote } = await import('../../src/cluster/client/remote/connect-remote.ts')
  const ran = await runInProcess(['--certificates', certificates, ...line], { connect: connectRemote })
  expect(ran.stdout).toContain('9602000')

  const status = (path: string, options: object) =>
    new Promise<number>((resolve, reject) => {
      get(`https://127.0.0.1:${http}${path}`, options, (response) =>
        resolve(response.resume().statusCode!),
      ).once('error', reject)
    })
  expect(await status('/healthz', tls)).toBe(200)
  expect(await status('/healthz', { ca: tls.ca })).toBe(401)

  // An encrypted (`--sealed`) backup over HTTPS.
  const file = join(directory, 'snapshot.dure')
  const env = { DURE_BACKUP_PASSPHRASE: '비밀 문장' }
  const backup = ['backup', file, '--sealed', '--http', `127.0.0.1:${http}`, '--certificates', certificates]
  expect(await runInProcess(backup, { env })).toMatchObject({ code: 0 })
  expect(readFileSync(file).includes('9602000')).toBe(false)
  const verify = ['backup', '--verify', file]
  expect((await runInProcess(verify, { env })).stdout).toContain('cluster     shop')
  expect((await runInProcess(verify)).stderr).toContain('is encrypted: set DURE_BACKUP_PASSPHRASE')

  // A user needs no certificate, only the token.
  const administer = (...words: readonly string[]) =>
    runInProcess(['--certificates', certificates, '--connect', connect.join(), ...words], {
      connect: connectRemote,
    })
  const added = await administer('user', 'add', 'mayor', '--role', 'reader:cities/*')
  const token = added.stdout.trim()

  // A browser connects to the host name in the node's certificate. It authenticates with a token as the password, or
  // with a user certificate.
  const password = (await administer('user', 'add', 'night', '--role', 'viewer')).stdout.trim()
  const browser = { ca: tls.ca, headers: { host: 'a.example' } }
  for (const night of [{ auth: `night:${password}` }, { cert: read('night.crt'), key: read('night.key') }]) {
    expect(await status('/', { ...browser, ...night })).toBe(200)
    expect(await status('/v1/backup', { ...browser, ...night })).toBe(403)
  }
  expect(await status('/', { ...browser, auth: 'night:guess' })).toBe(401)

  const mayor = await open({ connect, tls: { ca: tls.ca }, token })
  try {
    expect((await mayor.keyspace('cities').get('seoul')).value).toBe(9_602_000)
    await expect(mayor.keyspace('cities').put('seoul', 1)).rejects.toMatchObject({ code: 'forbidden' })
    await expect(mayor.keyspace('people').get('kim')).rejects.toMatchObject({ code: 'forbidden' })
    const headers = { authorization: `Bearer ${token}` }
    const paths = ['/v1/keys/seoul?keyspace=cities', '/v1/keys/kim?keyspace=people', '/metrics', '/v1/backup']
    const statuses = await Promise.all(paths.map((path) => status(path, { ca: tls.ca, headers })))
    expect(statuses).toEqual([200, 403, 403, 403])

    // A lease is visible only to the user that created it.
    const clerk = (await administer('user', 'add', 'clerk')).stdout.trim()
    const ask = (method: string, path: string, as: string) =>
      new Promise<string>((resolve, reject) => {
        const headers = { authorization: `Bearer ${as}`, 'content-type': 'application/json' }
        const asking = request(
          `https://127.0.0.1:${http}${path}`,
          { method, ca: tls.ca, headers },
          (found) => {
            let body = ''
            found.setEncoding('utf8').on('data', (text) => (body += text))
            found.on('end', () => resolve(body))
          },
        )
        asking.once('error', reject).end(path === '/v1/leases' ? '{"ttl_ms":60000}' : undefined)
      })
    const { id, token: place } = JSON.parse(await ask('POST', '/v1/leases', token))
    for (const guessed of [id, place]) {
      expect(await ask('POST', `/v1/leases/${guessed}/keep-alive`, clerk)).toContain('lease-lost')
      expect(await ask('DELETE', `/v1/leases/${guessed}`, clerk)).toContain('"existed":false')
    }
    expect(await ask('POST', `/v1/leases/${id}/keep-alive`, token)).toBe(`{"id":"${id}"}`)

    const changes = mayor.keyspace('cities').watch()[Symbol.asyncIterator]()
    const next = changes.next().catch((error: unknown) => error)
    await administer('user', 'remove', 'mayor')
    expect(await next).toMatchObject({ code: 'forbidden' })
    await expect(mayor.keyspace('cities').get('seoul')).rejects.toMatchObject({ code: 'forbidden' })
    await vi.waitFor(async () => {
      const { stdout } = await administer('audit')
      expect(stdout).toContain('served   an administrator: write "+user/mayor"')
      expect(stdout).toContain('refused  mayor: write "cities/seoul"')
    }, 30_000)
  } finally {
    await mayor.close()
  }

  await running.pop()!.stop()
  expect((await administer('user', 'remove', 'night')).stderr).toMatch(/not confirmed by .*node 3\./)
})
