/** Services with separate stores find each other through `open({ registry })`. */
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { open } from 'dure'

const parent = await mkdtemp(join(tmpdir(), 'dure-registry-'))
try {
  await using server = createServer((_request, response) => response.end('3 left')).listen(0, '127.0.0.1')
  await once(server, 'listening')
  await using registry = await open({ directory: join(parent, 'registry') })
  await using stock = await open({ directory: join(parent, 'stock'), registry })
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  await using _registration = await stock.service('stock').register({ url })
  console.log(await (await registry.service('stock').fetch('/tea', { timeoutMs: 60_000 })).text())
  await stock.keyspace('items').put('tea', 3)
  console.log('shares its data', (await registry.keyspace('items').get('tea')).exists)
} finally {
  await rm(parent, { recursive: true, force: true })
}
