/** The options of an etcd that a team runs, and what a program sees when nobody answers there. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { DureError, type Engine, open } from 'dure'
import { type EtcdOptions, type EtcdTls, etcd } from 'dure/engines/etcd'

const tls: EtcdTls = {
  ca: 'the authority',
  cert: Buffer.from('ours'),
  key: 'its key',
  servername: 'etcd.example',
}
const teams: Readonly<Record<string, EtcdOptions>> = {
  plain: { endpoints: ['127.0.0.1:2379', 'http://127.0.0.1:22379'] },
  secured: {
    endpoints: ['https://127.0.0.1:2379'],
    tls,
    username: 'shop',
    password: 'secret',
    keyPrefix: 'shop/',
  },
  'without an endpoint': { endpoints: [] },
  'without a port': { endpoints: ['127.0.0.1'] },
  'without a password': { endpoints: ['127.0.0.1:2379'], username: 'shop' },
}
for (const [team, options] of Object.entries(teams)) {
  try {
    const { name }: Engine = etcd(options)
    console.log(`${team}: ${name}`)
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    console.log(`${team}: ${error.code}`)
  }
}

// Somebody else is at home.
const stranger = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
await once(stranger, 'listening')
const { port } = stranger.address() as AddressInfo
const dure = await open({ engine: etcd({ endpoints: [`127.0.0.1:${port}`] }) })
const { engine, read, durability, idempotentRetries, commit, watch, leases } = dure.store.guarantees
console.log(engine, read, durability, idempotentRetries, commit, watch, leases)
try {
  await dure.keyspace('accounts').get('alice', { timeoutMs: 300 })
} catch (error) {
  if (!(error instanceof DureError)) throw error
  const { code, outcome } = error
  console.log('asked a stranger:', code === 'unavailable' || code === 'timeout', outcome)
}
await dure.close()
stranger.close()
