// A program for exit.slow.system.test.ts. It opens stores, and ends in the given way when a storage thread reaches the given moment.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'

const settings = workerData?.settings ?? JSON.parse(process.argv[2])
const { entry, directories, moment, ending, inWorker } = settings

const endings = {
  exit: () => process.exit(7),
  'exit on a slow disk'() {
    // Timeouts expire 1,000 times sooner, so the storage thread appears to linger for minutes.
    const { wait } = Atomics
    Atomics.wait = (array, index, value, timeoutMs) => wait(array, index, value, timeoutMs / 1_000)
    process.exit(7)
  },
  throw() {
    throw new Error('planned')
  },
  'exit from a listener'() {
    process.exit(0)
  },
  terminate: () => parentPort.postMessage(null),
  'cancelled exit'() {
    process.once('exit', () => {
      throw new Error('not now')
    })
    try {
      process.exit(7)
    } catch {
      // The program goes on, and must still be able to close its stores.
    }
  },
}

async function reached(name) {
  const channel = new BroadcastChannel(name)
  await once(channel, 'message')
  channel.close()
}

async function openStores() {
  const { open } = await import(entry)
  return Promise.all(directories.map((directory) => open({ directory })))
}

async function writeAndEnd() {
  if (ending === 'exit from a listener') process.on('exit', () => process.exit(7))
  if (moment === 'opened') {
    // If `open` resolved before its storage thread had loaded LMDB, this ends the program while the thread does so.
    await Promise.all([reached('loading'), openStores()])
    return endings[ending]()
  }
  reached(moment).then(endings[ending])
  const stores = await openStores()
  for (const dure of stores) await dure.keyspace('rows').put('key', 'kept')
  await Promise.all(stores.map((dure) => dure.close()))
  console.log('closed')
}

/** Runs the program in a worker. Its directories must then be free, and whole. */
async function supervise() {
  const worker = new Worker(new URL(import.meta.url), { workerData: { settings } })
  worker.on('message', () => worker.terminate())
  const [code] = await once(worker, 'exit')
  for (const dure of await openStores()) {
    if (moment === 'flushing') assert.equal((await dure.keyspace('rows').get('key')).value, 'kept')
    await dure.keyspace('rows').put('other', 'new')
    await dure.close()
  }
  process.exitCode = code
}

await (inWorker && isMainThread ? supervise() : writeAndEnd())
