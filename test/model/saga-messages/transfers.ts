import type { Saga } from '../../../src/blocks/saga/saga.ts'
import { APPLIED, defineGuarantees, verify } from '../../support/guarantee.ts'
import type { Answer, Exit, Process } from './deployment.ts'
import { MINUTE_MS, SECOND_MS, times, type Workload } from './workload.ts'

interface Program {
  /** With two sagas, the payers of each ask the payees of the other. */
  readonly sagas: number
  readonly concurrency: number
  readonly creditMs: number
  readonly waitMs: number | undefined
}

/** No payee pays, so the questions have no cycle. */
type Operation =
  /** With `only`, the payers of the other saga stay idle. */
  | { readonly kind: 'pay'; readonly payees: readonly number[]; readonly only: number | undefined }
  | { readonly kind: 'deploy'; readonly exit: Exit }
  | { readonly kind: 'wait'; readonly durationMs: number }

interface Transfer {
  /** The index of the payer's saga. */
  readonly saga: number
  readonly sentAtMs: number
  readonly answer: Answer<string>
  /** The keys of the steps that have credited it. */
  readonly credits: Set<string>
}

/** A call of a payer's step. */
interface Handler {
  readonly transfer: Transfer
  readonly process: Process
  readonly fromMs: number
  toMs: number
}

interface History {
  readonly program: Program
  readonly transfers: Transfer[]
  readonly handlers: Handler[]
  readonly deploysAtMs: number[]
}

const PAYERS = 8
const PAYEES = 4
const TAKEOVER_MS_MAX = 35 * SECOND_MS
/** Covers the takeovers from workers that have died. It is shorter than any `waitMs`. */
const TRANSFER_MS_MAX = 2 * MINUTE_MS

/** Whether a worker had a reason to lend a slot of this saga in a period: a cycle of questions, or a run in another process. */
function mayLend(
  { program, transfers, deploysAtMs }: History,
  saga: number,
  fromMs: number,
  toMs: number,
): boolean {
  const isOpposed = transfers.some(
    (each) => each.saga !== saga && each.sentAtMs <= toMs && (each.answer.atMs ?? Infinity) >= fromMs,
  )
  const isTakingOver = deploysAtMs.some((atMs) => fromMs - TAKEOVER_MS_MAX <= atMs && atMs <= toMs)
  return program.sagas === 1 || isOpposed || isTakingOver
}

const guarantees = defineGuarantees<History>('saga-messages', {
  *'runs that ask each other do not exhaust the slots'({ transfers }) {
    for (const [id, { sentAtMs, answer }] of transfers.entries()) {
      yield APPLIED
      if ((answer.atMs ?? Infinity) > sentAtMs + TRANSFER_MS_MAX)
        yield `transfer ${id} was not answered in time`
    }
  },

  *'a worker keeps its concurrency while no sagas wait for each other'(history) {
    const { concurrency } = history.program
    for (const { transfer, process, fromMs: atMs } of history.handlers) {
      const running = history.handlers
        .filter((each) => each.process === process && each.transfer.saga === transfer.saga)
        .filter(({ fromMs, toMs }) => fromMs <= atMs && atMs < toMs)
      const sinceMs = Math.min(atMs, ...running.map(({ fromMs }) => fromMs))
      if (mayLend(history, transfer.saga, sinceMs, atMs)) continue
      yield APPLIED
      if (running.length > concurrency)
        yield `${running.length} handlers ran with a concurrency of ${concurrency}`
    }
  },

  *'the question of a repeated step runs once'({ transfers }) {
    for (const [id, { answer, credits }] of transfers.entries()) {
      yield APPLIED
      if ([...credits].join() !== answer.reply)
        yield `transfer ${id} got ${answer.reply}, and has the credits [${[...credits]}]`
    }
  },
})

/** Accounts that ask other accounts from inside a step, in bursts that exceed the worker's slots. */
export const transfers: Workload<Program, Operation> = {
  generate: (random) => ({
    program: {
      sagas: random.pick([1, 2, 2]),
      concurrency: random.integer(1, 3),
      creditMs: random.pick([0, 50, 500, 500]),
      waitMs: random.pick([undefined, 3 * MINUTE_MS]),
    },
    operations: times(random.integer(2, 5), (): Operation[] => [
      {
        kind: 'pay',
        payees: times(random.pick([2, 5, PAYERS, PAYERS]), () => random.integer(0, PAYEES - 1)),
        only: random.pick([0, 1, undefined]),
      },
      random.chance(0.25)
        ? { kind: 'deploy', exit: random.pick(['close', 'kill'] as const) }
        : { kind: 'wait', durationMs: random.pick([100, 10 * SECOND_MS, MINUTE_MS]) },
    ]).flat(),
  }),

  async run(deployment, { program, operations }) {
    const { advance } = deployment.environment
    const history: History = { program, transfers: [], handlers: [], deploysAtMs: [] }
    const work = (process: Process): Promise<unknown> =>
      Promise.all(define(process, history).map((saga) => saga.work({ concurrency: program.concurrency })))
    const sagas = define(await deployment.connect(), history)
    for (const saga of sagas)
      await Promise.all(times(PAYEES, (at) => saga.start(null, { id: `payee ${at}` })))
    const payers = await Promise.all(
      times(PAYERS, (at) => sagas[at % sagas.length]!.start(null, { id: `payer ${at}` })),
    )
    const pay = (payer: number, payee: number): void => {
      const id = history.transfers.length
      const answer = deployment.follow(id, payers[payer]!.ask<string>('pay', { id, payee }))
      history.transfers.push({ saga: payer % sagas.length, sentAtMs: Date.now(), answer, credits: new Set() })
    }
    await deployment.startWorker(work)
    await advance(SECOND_MS)
    await deployment.play(operations, async (operation) => {
      switch (operation.kind) {
        case 'wait':
          return advance(operation.durationMs)
        case 'deploy':
          history.deploysAtMs.push(Date.now())
          await deployment.startWorker(work)
          return deployment.endWorkers(operation.exit, 1)
        case 'pay':
          for (const [payer, payee] of operation.payees.entries())
            if (operation.only === undefined || (payer - operation.only) % sagas.length === 0)
              pay(payer, payee)
      }
    })
    await advance(TRANSFER_MS_MAX)
    verify(guarantees, history)
  },
}

type Messages = Record<'credit' | 'pay', { readonly id: number; readonly payee: number }>

function define(process: Process, { program, transfers, handlers }: History): Saga<null, void>[] {
  const { dure, sleep } = process
  const sagas: Saga<null, void>[] = times(program.sagas, (at) =>
    dure.saga(`bank-${at}`, async (steps, _: null) => {
      for await (const { name, value, number, reply } of steps.messages<Messages>('requests', [
        'pay',
        'credit',
      ])) {
        const receipt = await steps.step(`${name} ${number}`, async ({ key }) => {
          const payee = sagas[(at + 1) % sagas.length]!.get(`payee ${value.payee}`)
          const transfer = transfers[value.id]!
          if (name === 'pay') {
            const handler = { transfer, process, fromMs: Date.now(), toMs: Infinity }
            handlers.push(handler)
            return payee
              .ask<string>('credit', value, { idempotencyKey: key, waitMs: program.waitMs })
              .finally(() => (handler.toMs = Date.now()))
          }
          await sleep(program.creditMs)
          transfer.credits.add(key)
          return key
        })
        await reply(receipt)
      }
    }),
  )
  return sagas
}
