import type { Dure } from '../../../src/app/dure.ts'
import { verify } from '../../support/guarantee.ts'
import { attempts } from '../attempts/application.ts'
import { Declined, ignore } from '../harness/draw.ts'
import type { Application, Feature } from '../harness/feature.ts'
import { never } from '../harness/handler.ts'
import type { Process, World } from '../harness/world.ts'
import { type Kind, type Operation, operation, type Plan, type Setup, setup } from './generator.ts'
import { guarantees, type History, type Task } from './guarantees.ts'
import { Busy, type Delivery, runHandler, SNOOZE_MS } from './run-handler.ts'

/** A day of retries takes about 60 attempts. */
const TASKS_MAX = 6

type Handle = (number: number, delivery: Delivery) => Promise<void>

export const defaults: Feature<Setup, Operation> = {
  setup,
  operation,
  hasRarePolls: true,
  permanentRows: new RegExp(`${attempts.permanentRows.source}|^\\+saga/\\w+/instruction/control\\b`),
  create: (world, drawn) => new DefaultsApplication(world, drawn),
}

/** Events and steps have no other way to snooze. */
const onError = (error: unknown) => (error instanceof Busy ? { snoozeMs: SNOOZE_MS } : undefined)

const sagasOf = (dure: Dure, handle: Handle = never) => ({
  step: dure.saga('step', async (steps, number: number) => {
    await steps.step('work', (step) => handle(number, step), { onError, undo: ignore })
  }),
  compensation: dure.saga(
    'compensation',
    async (steps, number: number) => {
      await steps.step('work', ignore, { undo: (step) => handle(number, step) })
      throw new Declined()
    },
    { undoOn: [Declined] },
  ),
})

/** Runs the same handlers in any block, without retry or timeout options. The data of a job, run or event is the index of its task. */
class DefaultsApplication implements Application<Operation> {
  readonly #world: World
  readonly #history: History

  constructor(world: World, setup: Setup) {
    this.#world = world
    this.#history = { world, setup, tasks: [], pauses: [] }
  }

  async start(process: Process): Promise<void> {
    const { dure } = process
    const { setup, tasks } = this.#history
    const handle: Handle = (number, delivery) => runHandler(this.#world, process, tasks[number]!, delivery)
    const { kind, concurrency } = setup
    if (kind === 'job') await dure.queue<number>('job').work((job) => handle(job.data, job), { concurrency })
    else if (kind !== 'event') await sagasOf(dure, handle)[kind].work({ concurrency })
    else
      await dure
        .topic<number>('events')
        .subscribe('group', (event) => handle(event.data, event), { concurrency, onError })
  }

  async apply(operation: Operation): Promise<void> {
    const { observer } = this.#world
    const { setup, pauses } = this.#history
    if (operation.kind === 'add') for (const plan of operation.plans) await this.#add(setup.kind, plan)
    if (operation.kind === 'add' || setup.kind === 'event') return
    await (setup.kind === 'job' ? observer.queue('job') : sagasOf(observer)[setup.kind])[operation.kind]()
    if (operation.kind === 'pause') pauses.push({ fromMs: Date.now(), toMs: Infinity })
    else for (const pause of pauses) pause.toMs = Math.min(pause.toMs, Date.now())
  }

  async finish(): Promise<string[]> {
    const { tasks, pauses } = this.#history
    if (pauses.at(-1)?.toMs === Infinity) await this.apply({ kind: 'resume' })
    for (const task of tasks) if (task.end === undefined) await this.#stopIfGivenUp(task)
    const hasEvents = (await this.#topic.groups()).some(({ events }) => events > 0)
    return tasks.filter(({ kind, end }) => (kind === 'event' ? hasEvents : !end)).map(({ name }) => name)
  }

  async check(): Promise<void> {
    const letters = (await Array.fromAsync(this.#topic.deadLetters('group'))).map(({ data }) => data)
    for (const [number, task] of this.#history.tasks.entries())
      if (task.kind === 'event') task.end = letters.includes(number) ? 'given up' : 'done'
    verify(guarantees, this.#history)
  }

  async cleanUp(): Promise<void> {
    await this.#world.observer.queue('job').discardDeadLetters()
    for await (const letter of this.#topic.deadLetters('group')) await letter.discard()
    await this.#topic.trim({ olderThanMs: 0 })
  }

  get #topic() {
    return this.#world.observer.topic<number>('events')
  }

  async #add(kind: Kind, plan: Plan): Promise<void> {
    const { observer } = this.#world
    const { tasks } = this.#history
    if (tasks.length === TASKS_MAX) return
    const task: Task = { name: `${kind} ${tasks.length}`, kind, plan, attempts: [] }
    const number = tasks.push(task) - 1
    if (kind === 'event') return void (await this.#topic.publish(number))
    const added = await (kind === 'job'
      ? observer.queue<number>(kind).add(number)
      : sagasOf(observer)[kind].start(number, { id: task.name }))
    void added.result().then(
      () => (task.end = 'done'),
      ({ code }) => {
        if (code !== 'undone') task.end = 'given up'
        else task.end = kind === 'compensation' ? 'done' : 'compensated'
      },
    )
  }

  /** A run whose retries have ended waits for an operator. */
  async #stopIfGivenUp({ name, kind }: Task): Promise<void> {
    if (kind === 'job' || kind === 'event') return
    const run = sagasOf(this.#world.observer)[kind].get(name)
    const { state, isRetrying } = (await run.state()) ?? {}
    if (state === 'stuck' && !isRetrying) await run.stop()
  }
}
