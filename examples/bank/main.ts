/**
 * One bank process: `node scripts/run.js examples/bank/main.ts --port 9001 --connect 127.0.0.1:7001`. `--connect` also
 * accepts a PostgreSQL URL. `--directory ./data/bank` runs a single process without a cluster. With `--way lock`,
 * transfers take locks.
 */
import { parseArgs } from 'node:util'
import { serve } from '@hono/node-server'
import { open } from 'dure'
import { Bank, ways } from './bank.ts'
import { bankService } from './service.ts'
import { openAt } from './store.ts'

const { values } = parseArgs({
  options: {
    port: { type: 'string', default: '9001' },
    connect: { type: 'string', multiple: true },
    directory: { type: 'string' },
    way: { type: 'string', default: 'transact' },
  },
})
const way = ways.find((each) => each === values.way)
if (way === undefined) throw new Error(`--way is ${values.way}: use ${ways.join(' or ')}`)
const dure = await (values.connect
  ? openAt(values.connect)
  : open({ directory: values.directory ?? './data/bank' }))
const { fetch } = bankService(new Bank(dure, way))
serve({ fetch, port: Number(values.port), hostname: '127.0.0.1' }, ({ port }) =>
  console.log(`the bank is open: http://127.0.0.1:${port}/accounts`),
)
