import * as z from 'zod'
import type { Saga } from '../../../../src/blocks/saga/saga.ts'
import type { Steps } from '../../../../src/blocks/saga/steps.ts'
import { DAY_MS } from '../../harness/draw.ts'
import type { Process } from '../deployment.ts'
import { MINUTE_MS } from '../workload.ts'
import type { Name, Program, Release } from './generator.ts'
import type { History, Message, Payload, Reply, Turn } from './history.ts'

export interface Input {
  readonly generation: number
  /** The messages that earlier generations have handled. */
  readonly ids: readonly number[]
}

/** What an edit can change. */
export interface Code {
  readonly names: readonly Name[]
  readonly refusesLarge: boolean
  readonly generationSize: number
  readonly hasExit: boolean
}

export const LAST_WAIT_MS = 3 * MINUTE_MS
const SMALL = z.object({ id: z.number(), isLarge: z.literal(false) })
const ANY = z.object({ id: z.number(), isLarge: z.boolean() })

export function codeOf(program: Program, release: Release): Code {
  const edit = release === 'narrow' ? program.edit : undefined
  return {
    names: edit === 'fewer names' ? ['add', 'view', 'checkout'] : ['add', 'remove', 'view', 'checkout'],
    refusesLarge: edit === 'stricter schema',
    generationSize: edit === 'shorter generations' ? 2 : program.generationSize,
    hasExit: edit === 'added exit',
  }
}

export const refuses = (code: Code, { name, isLarge }: Message): boolean =>
  code.refusesLarge && name === 'add' && isLarge

export const accepts = (code: Code, message: Message): boolean =>
  (code.names.includes(message.name) || message.via === 'skip') && !refuses(code, message)

export const canReplay = (code: Code, { number, message }: Turn): boolean =>
  accepts(code, message) && number <= code.generationSize

export const hasUndo = (program: Program, name: Name): boolean => program.hasUndo && name === 'add'

/** Defines one release of the cart. Its result lists the messages that the function has handled. */
export function defineCart(
  { dure, sleep }: Process,
  history: History,
  release: Release,
): Saga<Input, number[]> {
  const { program, deployment } = history
  const code = codeOf(program, release)

  async function apply(message: Message, receipt: string, generation: number): Promise<string> {
    if (message.name !== 'view') await sleep(program.stepMs)
    if (message.fails) throw new Error(`message ${message.id} fails`)
    if (message.name !== 'view') deployment.record(`${release} handles message ${message.id} as ${receipt}`)
    if (!message.effects.some((effect) => effect.receipt === receipt))
      message.effects.push({ receipt, generation, atMs: Date.now() })
    return receipt
  }

  function undo({ id, effects }: Message, receipt: string): void {
    deployment.record(`${release} compensates ${receipt} of message ${id}`)
    for (const effect of effects) effect.isUndone ||= effect.receipt === receipt
  }

  /** Returns whether the customer has checked out. */
  async function loop(steps: Steps, generation: number, ids: number[]): Promise<boolean> {
    const changes = steps.messages<Record<Name, Payload>>('changes', code.names, {
      schemas: { add: code.refusesLarge ? SMALL : ANY },
      ...(program.hasWaitMs && { waitMs: 30 * DAY_MS }),
    })
    for await (const { name, value, number, reply } of changes) {
      const message = history.messages[value.id]!
      if (message.via !== 'skip') history.yielded[release].add(name)
      const receipt = await steps.step<string>(
        `apply ${number}`,
        ({ key }) => apply(message, key, generation),
        {
          attempts: program.attempts,
          ...(hasUndo(program, name) && { undo: ({ key }) => undo(message, key) }),
        },
      )
      ids.push(value.id)
      await reply({ id: value.id, receipt } satisfies Reply)
      if (name === 'checkout') return true
      if (number >= code.generationSize) break
    }
    return false
  }

  return dure.saga('cart', async (steps, { generation, ...input }: Input) => {
    const life = history.lives.at(-1)!
    const ids = [...input.ids]
    const changes = (): Promise<boolean> => loop(steps, generation, ids)
    const expiry = (): Promise<void> => steps.sleep('expiry', 60 * DAY_MS)
    const hasCheckedOut = program.isInRace
      ? (await steps.race('life', { changes, expiry })).value
      : await changes()
    if (!hasCheckedOut) return steps.continueAsNew({ generation: generation + 1, ids })
    if (code.hasExit && (await steps.step('is sold out', () => true))) return ids
    await steps.sleep('time to withdraw', LAST_WAIT_MS)
    await steps.step('ship', () => (life.isShipped = true))
    return ids
  })
}
