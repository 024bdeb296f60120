import type { Saga } from '../../../src/blocks/saga/saga.ts'
import { HOUR_MS } from '../harness/draw.ts'
import { APPLIED, defineGuarantees, verify } from '../harness/verify.ts'
import type { Answer, Process } from './deployment.ts'
import { drawDowntime, type Operation } from './downtime.ts'
import { MINUTE_MS, SECOND_MS, type Workload } from './workload.ts'

interface Program {
  readonly join: 'all' | 'race'
  readonly periodMs: number
  readonly invoice: 'child' | 'jobs' | 'step'
  readonly invoiceMs: number
  /** Whether a third branch has a periodic timer. Such a timer may hold messages for longer, with a warning. */
  readonly hasReminders: boolean
}

interface History {
  readonly questions: { readonly sentAtMs: number; readonly answer: Answer<number> }[]
  readonly uptimes: { readonly fromMs: number; toMs: number }[]
  readonly program: Program
  /** Whether the run has logged `saga-catching-up`. */
  readonly hasWarned: boolean
  /** For each question: how many invoices had been sent when the loop got it. */
  readonly invoicesSeen: readonly number[]
}

/** The time to take over from a worker that has died. */
const TAKEOVER_MS_MAX = 35 * SECOND_MS
const ANSWER_MS_MAX = MINUTE_MS + TAKEOVER_MS_MAX

const guarantees = defineGuarantees<History>('saga-messages', {
  *'another branch delays a loop by at most a minute, or by its running step'(history) {
    const { questions, uptimes, program, hasWarned } = history
    if (program.hasReminders && hasWarned) return
    const stepMs = program.invoice === 'step' && hasWarned ? program.invoiceMs : 0
    const waitMsMax = Math.max(ANSWER_MS_MAX, stepMs + TAKEOVER_MS_MAX)
    for (const [id, { sentAtMs, answer }] of questions.entries()) {
      yield APPLIED
      for (const { fromMs, toMs } of uptimes) {
        const waitedMs = Math.min(toMs, answer.atMs ?? Date.now()) - Math.max(fromMs, sentAtMs)
        if (waitedMs > waitMsMax) yield `question ${id} waited for ${waitedMs} ms while a worker was up`
      }
    }
  },

  *'a message does not overtake a step that would have ended before it'(history) {
    const { questions, uptimes, program, invoicesSeen } = history
    const { invoice, invoiceMs, periodMs } = program
    const settled = uptimes.find(({ fromMs, toMs }) => toMs - fromMs > TAKEOVER_MS_MAX)
    if (invoice !== 'step' || settled === undefined) return
    const latestDueMs = settled.fromMs + TAKEOVER_MS_MAX + periodMs
    // A step that is repeated holds nothing back, so the first worker that could begin the invoice must also end it.
    const { fromMs, toMs } = uptimes.find((each) => each.toMs >= uptimes[0]!.fromMs + periodMs)!
    if (toMs < Math.max(fromMs + TAKEOVER_MS_MAX, latestDueMs) + invoiceMs) return
    for (const [id, { sentAtMs }] of questions.entries()) {
      if (sentAtMs <= latestDueMs + invoiceMs) continue
      yield APPLIED
      if (invoicesSeen[id] === 0) yield `question ${id} was handled before the first invoice had been sent`
    }
  },

  *'a loop answers in order after downtime'({ questions }) {
    for (const [id, { answer }] of questions.entries()) {
      yield APPLIED
      if (answer.reply !== id + 1) yield `question ${id} got ${answer.reply ?? answer.code}`
    }
  },
})

/** Answers questions in one branch, while another sends periodic invoices. */
export const subscription: Workload<Program, Operation> = {
  generate: (random) => ({
    program: {
      join: random.pick(['all', 'race', 'race'] as const),
      periodMs: random.pick([15, 30]) * MINUTE_MS,
      invoice: random.pick(['child', 'jobs', 'step'] as const),
      invoiceMs: random.pick([5 * SECOND_MS, 5 * MINUTE_MS, 20 * MINUTE_MS]),
      hasReminders: random.chance(0.3),
    },
    operations: drawDowntime(random),
  }),

  async run(deployment, { program, operations }) {
    const { advance } = deployment.environment
    const questions: History['questions'] = []
    const uptimes: History['uptimes'] = []
    const invoicesSeen: number[] = []
    const client = await deployment.connect()
    if (program.invoice === 'child') await defineInvoice(client).work()
    if (program.invoice === 'jobs')
      await client.dure
        .queue<number>('invoices')
        .work(({ data }) => client.sleep(data), { timeoutMs: HOUR_MS })
    const run = await define(client, program, invoicesSeen).start(null, { id: 'run' })
    await deployment.play<Operation>([{ kind: 'up' }, ...operations, { kind: 'up' }], async (operation) => {
      switch (operation.kind) {
        case 'up':
          if (!deployment.isDown) return
          uptimes.push({ fromMs: Date.now(), toMs: Infinity })
          return deployment.startWorker((process) => define(process, program, invoicesSeen).work())
        case 'down':
          if (!deployment.isDown) uptimes.at(-1)!.toMs = Date.now()
          return deployment.endWorkers(operation.exit)
        case 'wait':
          return advance(operation.durationMs)
        case 'ask':
          return questions.push({
            sentAtMs: Date.now(),
            answer: deployment.follow(questions.length, run.ask<number>('plan')),
          })
      }
    })
    // Catching up takes no longer than the run has existed.
    const untilMs = 2 * Date.now() - uptimes[0]!.fromMs + ANSWER_MS_MAX
    while (Date.now() < untilMs && questions.some(({ answer }) => answer.atMs === undefined))
      await advance(MINUTE_MS)
    const hasWarned = deployment.logged('saga-catching-up').length > 0
    verify(guarantees, { questions, uptimes, program, hasWarned, invoicesSeen })
  },
}

const defineInvoice = ({ dure }: Process): Saga<number, void> =>
  dure.saga('invoice', (steps, durationMs: number) => steps.sleep('payment', durationMs), { undoOn: [] })

function define(
  process: Process,
  { join, periodMs, invoice, invoiceMs, hasReminders }: Program,
  invoicesSeen: number[],
): Saga<null, void> {
  const child = defineInvoice(process)
  const queue = process.dure.queue<number>('invoices')
  return process.dure.saga(
    'subscription',
    async (steps, _: null) => {
      const send = {
        child: (name: string) => steps.call(name, child, invoiceMs, { ifAbandoned: 'stop' }),
        jobs: (name: string) => steps.jobs(name, queue, [invoiceMs]),
        step: (name: string) => steps.step(name, () => process.sleep(invoiceMs), { timeoutMs: HOUR_MS }),
      }[invoice]
      let invoices = 0
      const changes = async (): Promise<void> => {
        for await (const message of steps.messages('changes', ['plan'])) {
          invoicesSeen[message.number - 1] = invoices
          await message.reply(message.number)
        }
      }
      const billing = async (): Promise<void> => {
        for (let period = 1; ; period++) {
          await steps.sleep(`period ${period}`, periodMs)
          await send(`invoice ${period}`)
          invoices++
        }
      }
      const reminders = async (): Promise<void> => {
        for (let count = 1; ; count++) await steps.sleep(`reminder ${count}`, 37 * MINUTE_MS)
      }
      const branches: Record<string, () => Promise<void>> = {
        changes,
        billing,
        ...(hasReminders && { reminders }),
      }
      if (join === 'race') await steps.race('life', branches)
      else await Promise.all(Object.values(branches).map((branch) => branch()))
    },
    { undoOn: [] },
  )
}
