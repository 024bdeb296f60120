import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { runInProcess } from '../../cli/testing/run-in-process.ts'
import { connectRemote } from '../../cluster/client/remote/connect-remote.ts'
import { freePorts } from '../../proof/clusters/free-ports.ts'
import { createNodeFetch } from '../../runtime/node/network/fetch-from-node.ts'
import { clientCertificatesIn } from '../../runtime/node/network/tls.ts'
import { createLog } from '../log/log.ts'
import { parseNodeArguments } from '../process/node-arguments.ts'
import { runNode } from '../process/run-node.ts'

test('warnings of a real node reach dure status, the metrics, the dashboard and the webhook', async () => {
  const directory = temporaryDirectory('warnings')
  const posted: string[] = []
  await using hook = createServer(async (request, response) => {
    posted.push(await text(request))
    response.end()
  })
  await once(hook.listen(0, '127.0.0.1'), 'listening')
  const certificates = join(directory, 'certificates')
  await runInProcess(['certificates', 'create', '--days', '10', '--out', certificates])
  const [peer, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string]
  const given = parseNodeArguments([
    ...['--node-id', '1', '--cluster-id', 'warned', '--members', `1=${peer}`, '--http', http, '--initialize'],
    ...['--directory', join(directory, 'data'), '--certificates', certificates],
    ...['--election-timeout', '200ms', '--backup-warning', '1ms'],
    ...['--webhook', `http://127.0.0.1:${(hook.address() as AddressInfo).port}`],
  ])
  const node = await runNode(given, createLog({ write: () => {} }), (reason) => {
    throw reason
  })
  onTestFinished(() => node.stop())
  const ask = createNodeFetch(clientCertificatesIn(certificates))
  const get = async (path: string) => (await ask(http, path, { signal: AbortSignal.timeout(30_000) })).text()
  const status = () =>
    runInProcess(['status', '--strict', '--connect', peer, '--certificates', certificates], {
      connect: connectRemote,
    })
  const expiring = 'the certificate node-1.crt on node 1 expires in 10 days'
  const patience = { timeout: 60_000, interval: 250 }

  await expect.poll(status, patience).toMatchObject({ code: 0, stderr: expect.stringContaining(expiring) })
  expect(await get('/status')).not.toContain('backup-old')
  const backup = await runInProcess([
    'backup',
    join(directory, 'first.dure'),
    '--http',
    http,
    '--certificates',
    certificates,
  ])
  expect(backup).toMatchObject({ code: 0, stderr: expect.not.stringContaining('not recorded') })
  await expect.poll(() => get('/status'), patience).toContain('backup-old')
  const metrics = await get('/metrics')
  expect(metrics).toContain('dure_warning{kind="certificate-expiring",node="1",subject="node-1.crt"} 1')
  expect(metrics).toMatch(/^dure_disk_free_bytes \d+$/m)
  expect(await get('/v1/dashboard')).toContain(expiring)
  await expect.poll(() => posted.join(), patience).toContain(expiring)
})
