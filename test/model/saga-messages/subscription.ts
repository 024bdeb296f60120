import type { Saga } from '../../../src/blocks/saga/saga.ts'
import { APPLIED, defineGuarantees, verify } from '../../support/guarantee.ts'
import { pick } from '../harness/draw.ts'
import type { Answer, Process } from './deployment.ts'
import { drawDowntime, type Operation } from './downtime.ts'
import { MINUTE_MS, SECOND_MS, times, type Workload } from './workload.ts'

interface Program {
  readonly join: 'all' | 'race'
  readonly periodMs: number
  readonly invoice: 'child' | 'jobs' | 'step'
  readonly invoiceMs: number
  /** Whether a third branch has a periodic timer. Such a timer may hold messages for longer, with a warning. */
  readonly hasReminders: boolean
  /** How the client delivers its messages. The list repeats. */
  readonly vias: readonly ('ask' | 'send')[]
}

interface Message {
  readonly via: 'ask' | 'send'
  readonly sentAtMs: number
  /** A message from `send` has no reply, so the loop records its number here. */
  readonly answer: Answer<number>
  /** How many invoices had been sent when the loop got it. */
  invoicesSeen?: number
}

interface History {
  readonly messages: readonly Message[]
  readonly uptimes: { readonly fromMs: number; toMs: number }[]
  readonly program: Program
  /** Whether the run has logged `saga-catching-up`. */
  readonly hasWarned: boolean
}

/** The time to take over from a worker that has died. */
const TAKEOVER_MS_MAX = 35 * SECOND_MS
const ANSWER_MS_MAX = MINUTE_MS + TAKEOVER_MS_MAX

const guarantees = defineGuarantees<History>('saga-messages', {
  *'another branch delays a loop by at most a minute, or by its running step'(history) {
    const { messages, uptimes, program, hasWarned } = history
    if (program.hasReminders && hasWarned) return
    const stepMs = program.invoice === 'step' && hasWarned ? program.invoiceMs : 0
    for (const [id, { sentAtMs, answer }] of messages.entries()) {
      // Only a message from `send` waits for a running step, and with it the questions behind it.
      const isHeld = messages
        .slice(0, id + 1)
        .some((each) => each.via === 'send' && (each.answer.atMs ?? Infinity) >= sentAtMs)
      const waitMsMax = Math.max(ANSWER_MS_MAX, isHeld ? stepMs + TAKEOVER_MS_MAX : 0)
      yield APPLIED
      for (const { fromMs, toMs } of uptimes) {
        const waitedMs = Math.min(toMs, answer.atMs ?? Date.now()) - Math.max(fromMs, sentAtMs)
        if (waitedMs > waitMsMax) yield `message ${id} waited for ${waitedMs} ms while a worker was up`
      }
    }
  },

  *'a message does not overtake a step that would have ended before it'(history) {
    const { messages, uptimes, program } = history
    const { invoice, invoiceMs, periodMs } = program
    const settled = uptimes.find(({ fromMs, toMs }) => toMs - fromMs > TAKEOVER_MS_MAX)
    if (invoice !== 'step' || settled === undefined) return
    const latestDueMs = settled.fromMs + TAKEOVER_MS_MAX + periodMs
    // A step that is repeated holds nothing back, so the first worker that could begin the invoice must also end it.
    const { fromMs, toMs } = uptimes.find((each) => each.toMs >= uptimes[0]!.fromMs + periodMs)!
    if (toMs < Math.max(fromMs + TAKEOVER_MS_MAX, latestDueMs) + invoiceMs) return
    for (const [id, { via, sentAtMs, invoicesSeen }] of messages.entries()) {
      // A question may overtake the step after a minute, because its caller is waiting.
      if (via === 'ask' || sentAtMs <= latestDueMs + invoiceMs) continue
      yield APPLIED
      if (invoicesSeen === 0) yield `message ${id} was handled before the first invoice had been sent`
    }
  },

  *'a loop answers in order after downtime'({ messages }) {
    for (const [id, { answer }] of messages.entries()) {
      yield APPLIED
      if (answer.reply !== id + 1) yield `message ${id} got ${answer.reply ?? answer.code}`
    }
  },
})

/** Handles messages in one branch, while another sends periodic invoices. */
export const subscription: Workload<Program, Operation> = {
  generate(random) {
    const program = {
      join: random.pick(['all', 'race', 'race'] as const),
      periodMs: random.pick([15, 30]) * MINUTE_MS,
      invoice: random.pick(['child', 'jobs', 'step'] as const),
      invoiceMs: random.pick([5 * SECOND_MS, 5 * MINUTE_MS, 20 * MINUTE_MS]),
      hasReminders: random.chance(0.3),
    }
    const operations = drawDowntime(random)
    const vias = times(random.integer(1, 3), () => random.pick(['ask', 'send'] as const))
    return { program: { ...program, vias }, operations }
  },

  async run(deployment, { program, operations }) {
    const { advance } = deployment.environment
    const messages: Message[] = []
    const uptimes: History['uptimes'] = []
    const client = await deployment.connect()
    if (program.invoice === 'child') await defineInvoice(client).work()
    if (program.invoice === 'jobs')
      await client.dure.queue<number>('invoices').work(({ data }) => client.sleep(data))
    const run = await define(client, program, messages).start(null, { id: 'run' })
    await deployment.play<Operation>([{ kind: 'up' }, ...operations, { kind: 'up' }], async (operation) => {
      switch (operation.kind) {
        case 'up':
          if (!deployment.isDown) return
          uptimes.push({ fromMs: Date.now(), toMs: Infinity })
          return deployment.startWorker((process) => define(process, program, messages).work())
        case 'down':
          if (!deployment.isDown) uptimes.at(-1)!.toMs = Date.now()
          return deployment.endWorkers(operation.exit)
        case 'wait':
          return advance(operation.durationMs)
        case 'ask': {
          const id = messages.length
          const via = pick(program.vias, id)!
          const answer = via === 'ask' ? deployment.follow(id, run.ask<number>('plan', id)) : {}
          messages.push({ via, sentAtMs: Date.now(), answer })
          return via === 'send' && run.send('plan', id)
        }
      }
    })
    // Catching up takes no longer than the run has existed.
    const untilMs = 2 * Date.now() - uptimes[0]!.fromMs + ANSWER_MS_MAX
    while (Date.now() < untilMs && messages.some(({ answer }) => answer.atMs === undefined))
      await advance(MINUTE_MS)
    const hasWarned = deployment.logged('saga-catching-up').length > 0
    verify(guarantees, { messages, uptimes, program, hasWarned })
  },
}

const defineInvoice = ({ dure }: Process): Saga<number, void> =>
  dure.saga('invoice', (steps, durationMs: number) => steps.sleep('payment', durationMs))

function define(
  process: Process,
  { join, periodMs, invoice, invoiceMs, hasReminders }: Program,
  messages: readonly Message[],
): Saga<null, void> {
  const child = defineInvoice(process)
  const queue = process.dure.queue<number>('invoices')
  return process.dure.saga('subscription', async (steps, _: null) => {
    const send = {
      child: (name: string) => steps.call(name, child, invoiceMs, { ifAbandoned: 'stop' }),
      jobs: (name: string) => steps.jobs(name, queue, [invoiceMs]),
      step: (name: string) => steps.step(name, () => process.sleep(invoiceMs)),
    }[invoice]
    let invoices = 0
    const changes = async (): Promise<void> => {
      for await (const { value, number, reply } of steps.messages<{ plan: number }>('changes', ['plan'])) {
        const message = messages[value]!
        message.invoicesSeen = invoices
        if (message.via === 'send' && message.answer.atMs === undefined)
          Object.assign(message.answer, { atMs: Date.now(), reply: number })
        await reply(number)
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
  })
}
