import type { Saga } from '../../../src/blocks/saga/saga.ts'
import { APPLIED, defineGuarantees, verify } from '../harness/verify.ts'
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
  | { readonly kind: 'pay'; readonly payees: readonly number[] }
  | { readonly kind: 'deploy'; readonly exit: Exit }
  | { readonly kind: 'wait'; readonly durationMs: number }

interface Transfer {
  readonly sentAtMs: number
  readonly answer: Answer<string>
  /** The keys of the steps that have credited it. */
  readonly credits: Set<string>
  /** For a transfer of the last burst, in which only one saga asks: the worker's limit, and when the payer's handler ran. */
  readonly oneWay?: { readonly concurrency: number; fromMs?: number; toMs?: number }
}

const PAYERS = 8
const PAYEES = 4
/** Covers the takeovers from workers that have died. It is shorter than any `waitMs`. */
const TRANSFER_MS_MAX = 2 * MINUTE_MS

const guarantees = defineGuarantees<readonly Transfer[]>('saga-messages', {
  *'runs that ask each other do not exhaust the slots'(history) {
    for (const [id, { sentAtMs, answer }] of history.entries()) {
      yield APPLIED
      if ((answer.atMs ?? Infinity) > sentAtMs + TRANSFER_MS_MAX)
        yield `transfer ${id} was not answered in time`
    }
  },

  *'a worker keeps its concurrency while no sagas wait for each other'(history) {
    const handlers = history.flatMap(({ oneWay }) => oneWay ?? [])
    for (const { concurrency, fromMs: atMs = Infinity } of handlers) {
      yield APPLIED
      const running = handlers.filter(
        ({ fromMs = Infinity, toMs = Infinity }) => fromMs <= atMs && atMs < toMs,
      )
      if (running.length > concurrency)
        yield `${running.length} handlers ran with a concurrency of ${concurrency}`
    }
  },

  *'the question of a repeated step runs once'(history) {
    for (const [id, { answer, credits }] of history.entries()) {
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
      sagas: random.integer(1, 2),
      concurrency: random.integer(1, 3),
      creditMs: random.pick([0, 50, 500]),
      waitMs: random.pick([undefined, 3 * MINUTE_MS]),
    },
    operations: times(random.integer(1, 3), (): Operation[] => [
      { kind: 'pay', payees: times(random.integer(1, PAYERS), () => random.integer(0, PAYEES - 1)) },
      random.chance(0.4)
        ? { kind: 'deploy', exit: random.pick(['close', 'kill'] as const) }
        : { kind: 'wait', durationMs: random.pick([100, 10 * SECOND_MS]) },
    ]).flat(),
  }),

  async run(deployment, { program, operations }) {
    const { advance } = deployment.environment
    const history: Transfer[] = []
    const work = (process: Process): Promise<unknown> =>
      Promise.all(
        define(process, program, history).map((saga) => saga.work({ concurrency: program.concurrency })),
      )
    const sagas = define(await deployment.connect(), program, history)
    for (const saga of sagas)
      await Promise.all(times(PAYEES, (at) => saga.start(null, { id: `payee ${at}` })))
    const payers = await Promise.all(
      times(PAYERS, (at) => sagas[at % sagas.length]!.start(null, { id: `payer ${at}` })),
    )
    const pay = (payer: number, payee: number, fields: Pick<Transfer, 'oneWay'> = {}): void => {
      const id = history.length
      const answer = deployment.follow(id, payers[payer]!.ask<string>('pay', { id, payee }))
      history.push({ sentAtMs: Date.now(), answer, credits: new Set(), ...fields })
    }
    await deployment.startWorker(work)
    await advance(SECOND_MS)
    await deployment.play(operations, async (operation) => {
      switch (operation.kind) {
        case 'wait':
          return advance(operation.durationMs)
        case 'deploy':
          await deployment.startWorker(work)
          return deployment.endWorkers(operation.exit, 1)
        case 'pay':
          for (const [payer, payee] of operation.payees.entries()) pay(payer, payee)
      }
    })
    await advance(TRANSFER_MS_MAX)
    if (program.sagas === 2) {
      deployment.record('> the payers of the first saga pay')
      for (let payer = 0; payer < PAYERS; payer += 2)
        pay(payer, 0, { oneWay: { concurrency: program.concurrency } })
      await advance(TRANSFER_MS_MAX)
    }
    verify(guarantees, history)
  },
}

type Messages = Record<'credit' | 'pay', { readonly id: number; readonly payee: number }>

function define(
  { dure, sleep }: Process,
  program: Program,
  history: readonly Transfer[],
): Saga<null, void>[] {
  const sagas: Saga<null, void>[] = times(program.sagas, (at) =>
    dure.saga(
      `bank-${at}`,
      async (steps, _: null) => {
        for await (const { name, value, number, reply } of steps.messages<Messages>('requests', [
          'pay',
          'credit',
        ])) {
          const receipt = await steps.step(`${name} ${number}`, async ({ key }) => {
            const payee = sagas[(at + 1) % sagas.length]!.get(`payee ${value.payee}`)
            if (name === 'pay') {
              const { oneWay } = history[value.id]!
              if (oneWay) oneWay.fromMs = Date.now()
              const credit = await payee.ask<string>('credit', value, {
                idempotencyKey: key,
                waitMs: program.waitMs,
              })
              if (oneWay) oneWay.toMs = Date.now()
              return credit
            }
            await sleep(program.creditMs)
            history[value.id]!.credits.add(key)
            return key
          })
          await reply(receipt)
        }
      },
      { undoOn: [] },
    ),
  )
  return sagas
}
