/** A worker of the training workflow, which `lessons/killed-trainer.ts` runs in a process of its own. */
import { once } from 'node:events'
import { open } from 'dure'
import type { TrainedEpoch } from './lessons/killed-trainer.ts'
import { openTraining } from './training.ts'

const [trainer, addresses, fatalEpoch] = process.argv.slice(2)
const disconnected = once(process, 'disconnect')

await using dure = await open({ connect: addresses!.split(',') })
const training = await openTraining(dure, async (epoch, loss, from) => {
  process.send!({ trainer: trainer!, epoch, loss, from } satisfies TrainedEpoch)
  // An epoch takes milliseconds, so wait here to be killed.
  if (epoch === Number(fatalEpoch)) await disconnected
})
await training.work()
await disconnected
