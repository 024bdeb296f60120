import type { Saga } from '../../../src/blocks/saga/saga.ts'
import { APPLIED, defineGuarantees, verify } from '../../support/guarantee.ts'
import type { Answer, Process } from './deployment.ts'
import { drawDowntime, type Operation } from './downtime.ts'
import { MINUTE_MS, type Workload } from './workload.ts'

interface Program {
  readonly periodMs: number
  readonly periodsPerGeneration: number
  readonly priceMs: number
  readonly billMs: number
}

interface History {
  /** A question's id is its index. Its period follows from the time at which it was sent. */
  readonly questions: { readonly period: number; readonly answer: Answer<number> }[]
  /** The ids of the questions of each period. */
  readonly bills: (readonly number[])[]
}

/** A deadline may interrupt the loop's body, so nothing is sent this shortly before one. */
const MARGIN_MS = 2 * MINUTE_MS

const guarantees = defineGuarantees<History>('saga-messages', {
  *'a loop that races a deadline gets the messages of its own period'({ questions, bills }) {
    for (const [id, { period, answer }] of questions.entries()) {
      yield APPLIED
      const billed = bills.flatMap((ids, at) => ids.filter((each) => each === id).map(() => at))
      if (billed.join() !== `${period}` || answer.reply !== period)
        yield `question ${id} of period ${period} was billed in [${billed}], and got ${answer.reply ?? answer.code}`
    }
  },
})

/** Bills usage by period: each period races a loop with `sleepUntil`. */
export const meter: Workload<Program, Operation> = {
  generate: (random) => ({
    program: {
      periodMs: random.pick([15, 30, 60]) * MINUTE_MS,
      periodsPerGeneration: random.pick([1, 1, 2, 100]),
      priceMs: random.pick([0, 50, 2_000]),
      billMs: random.pick([0, 0, 300]),
    },
    operations: drawDowntime(random),
  }),

  async run(deployment, { program, operations }) {
    const { advance } = deployment.environment
    const history: History = { questions: [], bills: [] }
    const startMs = Date.now()
    const leftMs = (): number => program.periodMs - ((Date.now() - startMs) % program.periodMs)
    const run = await define(await deployment.connect(), program, history).start(
      { startMs, first: 0 },
      { id: 'run' },
    )
    await deployment.play<Operation>([{ kind: 'up' }, ...operations, { kind: 'up' }], async (operation) => {
      switch (operation.kind) {
        case 'up':
          return (
            deployment.isDown && deployment.startWorker((process) => define(process, program, history).work())
          )
        case 'down':
          return deployment.endWorkers(operation.exit)
        case 'wait':
          return advance(operation.durationMs)
        case 'ask': {
          if (leftMs() < MARGIN_MS) await advance(leftMs() + 1)
          const id = history.questions.length
          const period = Math.floor((Date.now() - startMs) / program.periodMs)
          return history.questions.push({ period, answer: deployment.follow(id, run.ask<number>('use', id)) })
        }
      }
    })
    await advance(leftMs() + MARGIN_MS)
    verify(guarantees, history)
  },
}

interface Input {
  readonly startMs: number
  /** The first period of this generation. */
  readonly first: number
}

function define({ dure, sleep }: Process, program: Program, { bills }: History): Saga<Input, never> {
  return dure.saga('meter', async (steps, { startMs, first }: Input) => {
    const next = first + program.periodsPerGeneration
    for (let period = first; period < next; period++) {
      const ids: number[] = []
      await steps.race(`period ${period}`, {
        async usage() {
          for await (const message of steps.messages<{ use: number }>(`usage ${period}`, ['use'])) {
            await steps.step(`price ${period} ${message.number}`, () => sleep(program.priceMs))
            ids.push(message.value)
            await message.reply(period)
          }
        },
        end: () => steps.sleepUntil(`end ${period}`, startMs + (period + 1) * program.periodMs),
      })
      await steps.step(`bill ${period}`, async () => {
        await sleep(program.billMs)
        bills[period] = [...ids]
      })
    }
    return steps.continueAsNew({ startMs, first: next })
  })
}
