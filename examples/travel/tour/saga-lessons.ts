/** Parts 1 to 4: the agency orchestrates each trip with the saga of `trip.ts`. */
import type { SagaRun, StepState } from 'dure'
import { heading, say } from '../terminal.ts'
import { type Trip, tripOf } from '../trip.ts'
import { waitUntil } from '../wait-until.ts'
import { type Stage, tripFor } from './stage.ts'

const book = ({ dure }: Stage, trip: Trip): Promise<SagaRun<string>> =>
  tripOf(dure).start(trip, { id: trip.id })

const show = (stage: Stage, { id }: SagaRun): Promise<void> => stage.showCommand('saga', 'show', `trip/${id}`)

const stepOf = async (run: SagaRun, step: string): Promise<StepState | undefined> =>
  (await run.state())?.steps.find(({ name }) => name === step)

const failuresOf = async (run: SagaRun, step: string): Promise<number> =>
  (await stepOf(run, step))?.failures ?? 0

export async function showSuccess(stage: Stage): Promise<void> {
  const text = stage.text.success
  heading(1, text.title)
  say(text.plan)
  const run = await book(stage, tripFor('alice'))
  await run.result()
  await show(stage, run)
  await stage.conclude('alice', 3, text.why)
}

export async function showRetries(stage: Stage): Promise<void> {
  const text = stage.text.retries
  heading(2, text.title)
  say(text.plan)
  await stage.bank.end('SIGKILL')
  const run = await book(stage, tripFor('bob'))
  await waitUntil("Bob's payment has failed", async () => (await failuresOf(run, 'pay')) > 0)
  await show(stage, run)
  await stage.bank.start()
  await run.result()
  say(text.seen(await failuresOf(run, 'pay')))
  await stage.conclude('bob', 3, text.why)
}

export async function showCompensation(stage: Stage): Promise<void> {
  const text = stage.text.compensation
  heading(3, text.title)
  say(text.plan)
  const run = await book(stage, tripFor('carol', 'empty'))
  await waitUntil("Carol's saga has ended", async () => (await run.state())?.endedAtMs !== undefined)
  await show(stage, run)
  await stage.conclude('carol', 0, text.why)
}

export async function showResumption(stage: Stage): Promise<void> {
  const { airline, agency, signal } = stage
  const text = stage.text.resumption
  heading(4, text.title)
  say(text.plan(signal))
  await airline.end('SIGKILL')
  const run = await book(stage, tripFor('dave'))
  await waitUntil("Dave's saga waits for the airline", async () => (await failuresOf(run, 'seat')) > 0)
  const roomBefore = await stepOf(run, 'room')
  await agency.end(signal)
  const stoppedAtMs = performance.now()
  await airline.start()
  await agency.start()
  await run.result()
  say(text.seen(performance.now() - stoppedAtMs))
  const isRoomKept = (await stepOf(run, 'room'))?.endedAtMs === roomBefore?.endedAtMs
  await stage.conclude('dave', 3, isRoomKept ? text.why : stage.text.unexpected)
}
