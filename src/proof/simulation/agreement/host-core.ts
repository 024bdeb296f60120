import { text, utf8 } from '../../../foundation/bytes.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import type { Core, CoreEffect, CoreEvent } from '../../../protocols/core.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime, Timer } from '../../../runtime/runtime.ts'
import type { SimulatedProcess } from '../../../runtime/simulated/simulated-process.ts'
import type { SentAs } from './forger.ts'

export interface CoreHost<Message, Saved, Hosted extends Core<Message, Saved>> {
  /**
   * Creates the protocol's state machine (its core) each time the process starts, from the state that it last saved.
   */
  make(saved: Saved | undefined, runtime: Runtime): Hosted
  /** Called when a node has saved state, before any message that depends on it is sent. */
  onSaved?(saved: Saved, before: Saved | undefined): void
  /** While this is true the node sends nothing. */
  isSilent?(): boolean
  onSent?(sizeBytes: number, to: NodeId, message: Message): void
  /** Called when a message arrives. If it returns false, the core does not receive the message. */
  admits?(from: NodeId, message: Message): boolean
  /** Called before the core receives the message. */
  onReceived?(from: NodeId, message: Message): void
  /** Called when the core has handled an event, before the effects are performed. */
  onStepped?(event: CoreEvent<Message>, core: Hosted): void
  onDecided?(place: number, value: string): void
  /** Whether the node's saved state survives a crash. Set it to false to inject a bug. */
  readonly remembers?: boolean
}

export interface HostedCore<Message, Saved, Hosted extends Core<Message, Saved>> {
  /** The protocol's running state machine; undefined while the node is down. */
  readonly core: Hosted | undefined
  readonly saved: Saved | undefined
  /**
   * Calls a method of the protocol's state machine directly, for example to propose a value, and performs the effects
   * that it returns. Does nothing while the node is down.
   */
  act(call: (core: Hosted) => readonly CoreEffect<Message, Saved>[]): void
}

/**
 * Runs a protocol's state machine (its core) on a simulated process. Saved state is durable immediately, because these
 * simulations test messages and crashes, not disks.
 */
export function hostCore<Message, Saved, Hosted extends Core<Message, Saved>>(
  process: SimulatedProcess,
  host: CoreHost<Message, Saved, Hosted>,
): HostedCore<Message, Saved, Hosted> {
  let saved: Saved | undefined
  let life: {
    readonly core: Hosted
    carryOut(effects: readonly CoreEffect<Message, Saved>[]): void
  }
  process.start((runtime) => {
    const core = host.make(host.remembers === false ? undefined : saved, runtime)
    const timers = new Map<string, Timer>()
    const carryOut = (effects: readonly CoreEffect<Message, Saved>[]) => {
      for (const effect of effects) {
        switch (effect.type) {
          case 'save':
            host.onSaved?.(effect.saved, saved)
            saved = effect.saved
            break
          case 'send': {
            if (host.isSilent?.()) break
            const bytes = utf8(JSON.stringify(effect.message))
            host.onSent?.(bytes.length, effect.to, effect.message)
            runtime.network.send(endpoint(effect.to), bytes)
            break
          }
          case 'decided':
            host.onDecided?.(effect.place, effect.value)
            break
          case 'timer': {
            const { timer, delayMs } = effect
            timers.get(timer)?.cancel()
            timers.set(
              timer,
              runtime.timer(delayMs, () => step({ type: 'timeout', timer })),
            )
          }
        }
      }
    }
    const step = (event: CoreEvent<Message>): void => {
      const effects = core.step(event)
      host.onStepped?.(event, core)
      carryOut(effects)
    }
    life = { core, carryOut }
    runtime.network.onMessage((from, bytes) => {
      const { sentAs = from, ...message } = JSON.parse(text(bytes)) as Message & SentAs
      if (host.admits?.(nodeId(sentAs), message as Message) === false) return
      host.onReceived?.(nodeId(sentAs), message as Message)
      step({ type: 'received', from: nodeId(sentAs), message: message as Message })
    })
    step({ type: 'started' })
  })
  return {
    get core() {
      return process.isRunning ? life?.core : undefined
    },
    get saved() {
      return saved
    },
    act(call) {
      if (process.isRunning) life.carryOut(call(life.core))
    },
  }
}
