import { once } from 'node:events'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../../test/support/temporary-directory.ts'
import { openDatabase } from './environment.ts'

const program = `
  const { openDatabase } = require(${JSON.stringify(join(import.meta.dirname, 'environment.ts'))})
  const { writeBatch } = require(${JSON.stringify(join(import.meta.dirname, 'write-batch.ts'))})
  const database = openDatabase(require('node:worker_threads').workerData)
  writeBatch(database, () => {
    for (let i = 0; i < 5_000; i++) database.put(Buffer.from('row ' + i), Buffer.from('value'))
    throw new Error('planned')
  }).catch(() => {})`

test('a batch that throws halfway ends its thread, and commits nothing', async () => {
  const directory = temporaryDirectory('batch')
  const thread = new Worker(program, { eval: true, workerData: directory, execArgv: [] })
  await expect(once(thread, 'exit')).rejects.toThrow('planned')
  await thread.terminate()
  const database = openDatabase(directory)
  expect(database.getCount()).toBe(0)
  await database.close()
})
