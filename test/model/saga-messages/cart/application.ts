import type { SagaState, StepState } from '../../../../src/blocks/saga/inspect.ts'
import type { Saga } from '../../../../src/blocks/saga/saga.ts'
import type { SagaRun } from '../../../../src/blocks/saga/saga-run.ts'
import { Guarantee, Violation, verify } from '../../../support/guarantee.ts'
import { pick } from '../../harness/draw.ts'
import type { Deployment, Exit, Process } from '../deployment.ts'
import { MINUTE_MS, SECOND_MS, type Workload } from '../workload.ts'
import { afterRetry, beforeDeploy, beforeRetry, openMessages, whenSettled } from './checkpoints.ts'
import { generate, type Name, type Operation, type Program, type Release, type Send } from './generator.ts'
import { guarantees, invariants } from './guarantees.ts'
import {
  type History,
  type Life,
  type Message,
  type Reply,
  SKIPPED,
  standingEffects,
  turnsOf,
} from './history.ts'
import { canReplay, codeOf, defineCart, type Input, LAST_WAIT_MS, refuses } from './saga-code.ts'

const ENDS = new Guarantee('saga-messages', 'a run ends once its code is back')
const SUPPLIES = new Guarantee('saga-messages', 'an operator can skip the turn that a loop waits for')

/** More than the keys that an inbox remembers. */
const FLOOD_MESSAGES = 1_001
/** Covers a takeover, the time until a failing replay is stuck or is tried again, and the steps of a backlog. */
const SETTLE_MS = 3 * MINUTE_MS
/** Covers a takeover, and the steps of a backlog. */
const IDLE_AFTER_MS = MINUTE_MS

/** One entity, under deploys of two releases and the repairs of an operator. */
export const cart: Workload<Program, Operation> = {
  generate,
  run: async (deployment, { program, operations }) =>
    new CartApplication(deployment, await deployment.connect(), program).run(operations),
}

class CartApplication {
  readonly #deployment: Deployment
  readonly #history: History
  readonly #sagas: Record<Release, Saga<Input, number[]>>
  readonly #run: SagaRun
  /** The release of the latest deploy. */
  #release: Release
  /** The step of the latest `retry({ from })`. It stays in the journal until a worker has carried out the retry. */
  #rewound: StepState | undefined

  constructor(deployment: Deployment, client: Process, program: Program) {
    const history: History = {
      deployment,
      program,
      lives: [{}],
      messages: [],
      yielded: { narrow: new Set(), wide: new Set() },
    }
    this.#deployment = deployment
    this.#history = history
    this.#sagas = { narrow: defineCart(client, history, 'narrow'), wide: defineCart(client, history, 'wide') }
    this.#run = this.#sagas.wide.get('run')
    this.#release = program.first
  }

  async run(operations: readonly Operation[]): Promise<void> {
    await this.#sagas.wide.start({ generation: 0, ids: [] }, { id: 'run' })
    const all: Operation[] = [
      { kind: 'deploy', release: this.#release, exit: 'close' },
      ...operations,
      { kind: 'deploy', release: 'wide', exit: 'close' },
      { kind: 'settle' },
      { kind: 'send', name: 'checkout', via: 'ask' },
      { kind: 'wait', durationMs: LAST_WAIT_MS + MINUTE_MS },
    ]
    await this.#deployment.play(all, async (operation) => {
      await this.#apply(operation, await this.#observe())
    })
    const { state, error } = await this.#observe()
    ENDS.applied()
    if (state !== (this.#life.isCancelled ? 'undone' : 'done'))
      throw new Violation(ENDS, `it is ${state}: ${error}`)
    verify(guarantees, this.#history)
  }

  get #life(): Life {
    return this.#history.lives.at(-1)!
  }

  async #observe(): Promise<SagaState> {
    const state = (await this.#run.state({ results: true }))!
    if (state.endedAtMs !== undefined) this.#life.final = state
    verify(invariants, this.#history)
    return state
  }

  async #apply(operation: Operation, state: SagaState): Promise<unknown> {
    const isAlive = state.endedAtMs === undefined && !this.#life.isCancelled
    const isRepairable = isAlive && state.state === 'stuck' && !this.#isRewinding(state)
    switch (operation.kind) {
      case 'send':
        return isAlive && this.#send(operation)
      case 'supply':
        return isAlive && this.#supply(operation.name)
      case 'repeat':
        return isAlive && this.#repeat(operation.question)
      case 'flood':
        return isAlive && this.#flood()
      case 'wait':
        return this.#deployment.environment.advance(operation.durationMs)
      case 'deploy':
        if (isAlive && !this.#isRewinding(state)) await this.#checkReplay(operation.release, state)
        return this.#deploy(operation.release, operation.exit)
      case 'down':
        return this.#deployment.endWorkers(operation.exit)
      case 'settle':
        return this.#settle()
      case 'retry':
        this.#fixSteps()
        return this.#run.retry()
      case 'retry from':
        return isRepairable && this.#retryFrom(state, operation.step, operation.keepMessages)
      case 'accept':
        return isRepairable && this.#acceptChanges(state)
      case 'skip':
        return isRepairable && this.#skip(state)
      case 'cancel':
        if (isAlive) this.#life.isCancelled = await this.#run.cancel()
        return
      case 'restart':
        if (state.state !== 'undone') return
        this.#history.lives.push({})
        return this.#run.restart({ repeat: 'all' })
    }
  }

  async #send(
    { name, via, isLarge = false, fails = false }: Omit<Send, 'kind'>,
    reusedKey?: string,
  ): Promise<void> {
    const id = this.#history.messages.length
    const key = reusedKey ?? (via.includes('keyed') ? `${id}` : undefined)
    const message = this.#addMessage({ name, via, isLarge, fails, key })
    if (via.endsWith('send')) await this.#run.send(name, { id, isLarge }, { idempotencyKey: key })
    else this.#ask(message, via === 'impatient keyed ask' ? SECOND_MS : undefined)
  }

  /** `skip` is refused while a worker runs a step, so the operator waits until the run is idle. */
  async #supply(name: Name): Promise<void> {
    const { advance, complete } = this.#deployment.environment
    await advance(IDLE_AFTER_MS)
    const state = await this.#observe()
    const turn = state.steps.find((step) => step.state === 'waiting' && /^changes \d+$/.test(step.name))
    if (state.state !== 'waiting' || turn === undefined || this.#isRewinding(state)) return
    const { id } = this.#addMessage({ name, via: 'skip', isLarge: false, fails: false, key: undefined })
    const isSkipped = await complete(this.#run.skip(turn.name, { name, value: { id, isLarge: false } }))
    SUPPLIES.applied()
    if (!isSkipped) throw new Violation(SUPPLIES, `${turn.name} was not skipped`)
  }

  #addMessage(fields: Pick<Message, 'fails' | 'isLarge' | 'key' | 'name' | 'via'>): Message {
    const { messages } = this.#history
    const id = messages.length
    messages.push({ ...fields, id, life: this.#life, sentAtMs: Date.now(), effects: [], answers: [] })
    return messages[id]!
  }

  /** After a timeout, the caller asks again with the same key, as the error advises. */
  #ask(message: Message, waitMs?: number): void {
    const { id, name, isLarge, key, answers } = message
    const question = this.#run.ask<Reply>(name, { id, isLarge }, { idempotencyKey: key, waitMs })
    answers.push(this.#deployment.follow(id, question))
    question.catch(({ code }) => code === 'not-acquired' && waitMs !== undefined && this.#ask(message))
  }

  async #repeat(question: number): Promise<void> {
    const keyed = this.#history.messages.filter(({ via }) => via.endsWith('keyed ask')).reverse()
    const message = keyed.find(({ key }) => key === pick(keyed, question)!.key)
    if (message?.life === this.#life) this.#ask(message)
    else if (message !== undefined)
      await this.#send({ ...message, via: message.via as Send['via'] }, message.key)
  }

  async #flood(): Promise<void> {
    for (let count = 0; count < FLOOD_MESSAGES; count++)
      await this.#deployment.environment.complete(this.#send({ name: 'view', via: 'keyed send' }))
  }

  async #checkReplay(release: Release, state: SagaState): Promise<void> {
    const history = this.#history
    const { problems } = await this.#deployment.environment.complete(this.#sagas[release].checkReplay())
    verify(invariants, history)
    verify(beforeDeploy, {
      history,
      state,
      code: codeOf(history.program, release),
      problem: problems[0]?.reason,
    })
  }

  async #deploy(release: Release, exit: Exit | undefined): Promise<void> {
    this.#release = release
    await this.#deployment.startWorker((process) => defineCart(process, this.#history, release).work())
    await this.#deployment.endWorkers(exit ?? 'close', exit === undefined ? 2 : 1)
  }

  /** Only failed steps are retried. A run that its code has held must resume by itself. */
  async #settle(): Promise<void> {
    const history = this.#history
    const { advance } = this.#deployment.environment
    if (this.#deployment.isDown) await this.#deploy(this.#release, 'close')
    await this.#deployment.endWorkers('close', 1)
    this.#fixSteps()
    const ageMs = Date.now() - (openMessages(history)[0]?.sentAtMs ?? Date.now())
    await advance(SETTLE_MS + Math.ceil(ageMs / 4))
    if ((await this.#observe()).awaitsRepair && (await this.#run.retry())) await advance(SETTLE_MS)
    verify(whenSettled, {
      history,
      state: await this.#observe(),
      code: codeOf(history.program, this.#release),
    })
  }

  #fixSteps(): void {
    for (const message of this.#history.messages) message.fails = false
  }

  #isRewinding({ steps }: SagaState): boolean {
    return steps.some(
      ({ name, beganAtMs }) => name === this.#rewound?.name && beganAtMs === this.#rewound.beganAtMs,
    )
  }

  async #retryFrom(state: SagaState, step: number, keepMessages: boolean): Promise<void> {
    const from = pick(
      state.steps.filter(({ name }) => /^(apply|changes) \d+$/.test(name)),
      step,
    )
    if (from === undefined) return
    // A race that has ended after that step is repeated with all its branches.
    const [kind, first] = state.steps.slice(state.steps.indexOf(from)).some(({ name }) => name === 'life')
      ? ['changes', 1]
      : from.name.split(' ')
    const repeated = turnsOf(this.#history, state).filter(({ number }) => number >= Number(first))
    const deleted = repeated.slice(kind === 'apply' ? 1 : 0)
    // The result of a skip was never in the inbox, so a retry drops and reports it even with keepMessages.
    const kept = keepMessages ? deleted.filter(({ message }) => message.via !== 'skip') : []
    const dropped = keepMessages ? deleted.filter((turn) => !kept.includes(turn)) : []
    const received = deleted.filter(({ message }) => message.via !== 'skip' && !message.isWaived)
    const isRefused =
      received.length > 0 &&
      (await this.#run.retry({ from: from.name }).then(
        () => false,
        ({ message }) => message.includes('keepMessages'),
      ))
    verify(beforeRetry, { received, isRefused })
    for (const { message } of repeated) for (const effect of message.effects) effect.isRewound = true
    for (const turn of deleted) turn.message[kept.includes(turn) ? 'keptAtMs' : 'droppedAtMs'] = Date.now()
    this.#rewound = from
    this.#fixSteps()
    this.#deployment.record(`the run is retried from ${from.name}`)
    const logged = this.#deployment.logged('message-dropped').length
    await this.#run.retry({ from: from.name, keepMessages })
    verify(afterRetry, { dropped, entries: this.#deployment.logged('message-dropped').slice(logged) })
  }

  async #acceptChanges(state: SagaState): Promise<void> {
    const narrow = codeOf(this.#history.program, 'narrow')
    for (const turn of turnsOf(this.#history, state))
      if (!canReplay(narrow, turn) && !refuses(narrow, turn.message)) turn.message.isWaived = true
    this.#life.hasAcceptedChanges = true
    await this.#run.retry({ acceptChanges: true })
  }

  /** The operator does the failed step by hand, unless a lost attempt has had its effect. */
  async #skip(state: SagaState): Promise<void> {
    const turn = turnsOf(this.#history, state).at(-1)
    if (!state.awaitsRepair || turn === undefined || standingEffects(turn.message).length > 0) return
    if (await this.#run.skip(`apply ${turn.number}`, SKIPPED))
      turn.message.effects.push({
        receipt: SKIPPED,
        atMs: Date.now(),
        generation: (state.input as Input).generation,
      })
  }
}
