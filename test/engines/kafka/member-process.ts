// A member of a group that sends itself a signal inside its handler: `member-process.ts NODE BROKER TOPIC SIGNAL`.
import { writeSync } from 'node:fs'
import { type DureError, open } from '../../../src/entries/index.ts'
import { kafka } from '../../../src/entries/kafka.ts'

const [node, broker, topic, signal] = process.argv.slice(2) as [string, string, string, NodeJS.Signals]
const dure = await open({ connect: [node], events: kafka({ brokers: [broker] }) })
const member = await dure.topic(topic).subscribe('group', async (event) => {
  writeSync(1, 'begun\n')
  process.kill(process.pid, signal)
  const confirming = dure.transact((tx) => {
    tx.put(dure.keyspace(topic), 'zombie', true)
    tx.confirm(event)
  })
  writeSync(
    1,
    `${await confirming.then(
      () => 'confirmed',
      (error: DureError) => error.code,
    )}\n`,
  )
  void leave()
})

/** Commits its position, if the store still accepts it. */
async function leave(): Promise<void> {
  await member[Symbol.asyncDispose]()
  await dure.close()
  process.exit()
}
