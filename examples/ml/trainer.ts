/** A worker of the training workflow, which `main.ts` runs in a process of its own. */
import { once } from 'node:events'
import { open } from 'dure'
import { openTraining } from './training.ts'

const [name, addresses, fatalEpoch] = process.argv.slice(2)
const disconnected = once(process, 'disconnect')

await using dure = await open({ connect: addresses!.split(',') })
const training = await openTraining(dure, async (epoch, loss, from = 'random weights') => {
  console.log(`   ${name}  epoch ${epoch}  loss ${loss.toFixed(3)}  from ${from}`)
  if (epoch !== Number(fatalEpoch)) return
  // An epoch takes milliseconds, so wait here to be killed.
  process.send!('unsaved')
  await disconnected
})
await training.work()
await disconnected
