import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, test, vi } from 'vitest'
import { Dure } from '../app/dure.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { webhook } from './webhook.ts'

test('an alert is posted both as readable text and as structured data', async () => {
  const bodies: string[] = []
  const server = createServer(async (request, response) => {
    let body = ''
    for await (const chunk of request) body += chunk
    // The first response is an error, which causes a retry.
    response.statusCode = bodies.push(body) === 1 ? 503 : 204
    response.end()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const where = 'group payment of topic orders'
  const url = `http://127.0.0.1:${port}/hook`
  webhook(url)({ kind: 'dead-letter', where, error: 'Error: <!channel> `no`' })
  await expect.poll(() => bodies.length, { timeout: 10_000 }).toBe(2)
  webhook(url)({ kind: 'stuck', where: 'saga trip/o-1', error: 'no undo' })
  await expect.poll(() => bodies.length, { timeout: 10_000 }).toBe(3)
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const media = dure.queue('media')
  await media.add(1, { name: '<!here> resize' })
  await media.work(() => Promise.reject(new Error('down')), { attempts: 1, onTrouble: webhook(url) })
  await expect.poll(() => bodies.length, { timeout: 10_000 }).toBe(4)
  server.close()
  expect(JSON.parse(bodies[3]!)).toMatchObject({
    text: 'Dure: queue media dead-lettered a job. Last error (job `&lt;!here&gt; resize`): `down`',
    troubles: [{ jobName: '<!here> resize' }],
  })
  expect(JSON.parse(bodies[2]!).text).toBe(
    'Dure: saga trip/o-1 cannot continue without intervention. Last error: `no undo`',
  )
  expect(bodies[1]).toBe(bodies[0])
  expect(JSON.parse(bodies[0]!)).toEqual({
    text: 'Dure: group payment of topic orders dead-lettered an event. Last error: `Error: &lt;!channel&gt; no `',
    troubles: [{ kind: 'dead-letter', where, error: 'Error: <!channel> `no`', count: 1 }],
  })
})

test('a redirect, which may drop the alert, is reported', async () => {
  using warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  await using server = createServer((request, response) => {
    response.writeHead(request.url === '/old' ? 301 : 200, { location: '/new' }).end()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  webhook(`http://127.0.0.1:${port}/old`)({ kind: 'stuck', where: 'saga trip/o-1', error: 'no undo' })
  await expect.poll(() => warning.mock.calls.join()).toContain('redirects, so the alert may be lost')
})

test.each(['hooks.example.com', 'ftp://hooks.example.com', ''])('%j is refused', (url) => {
  expect(() => webhook(url)).toThrow('pass a URL that begins with https://')
})
