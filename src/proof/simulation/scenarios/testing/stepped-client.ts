import { Client } from '../../../../cluster/client/client.ts'
import { ClientStore } from '../../../../cluster/client/client-store.ts'
import { errorResponse } from '../../../../cluster/client/error-response.ts'
import {
  decodeResolveRequest,
  type ResolveRequest,
} from '../../../../cluster/client/partitions/resolve-request.ts'
import { remoteGuarantees } from '../../../../cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../../cluster/client/remote/remote-transport.ts'
import type { Transport } from '../../../../cluster/client/transport.ts'
import { decodeCommand } from '../../../../cluster/wire/command/codec.ts'
import type { Request, Response } from '../../../../cluster/wire/envelope/envelope.ts'
import { isRecordKey, keyOfIntent } from '../../../../protocols/partitions/intent.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'

type Step = 'get' | 'hold' | 'decide' | ResolveRequest['kind']
type StepAt = `${Step} in ${number}`

/**
 * A client that lets a test delay or drop each step of a cross-partition transaction, to force an exact interleaving.
 */
export class SteppedClient {
  readonly store: ClientStore
  /**
   * The requests to drop, by transaction step and partition, such as `decide in 2`. They time out with an unknown
   * outcome.
   */
  readonly lost = new Set<StepAt>()
  onAnswer: (step: Step, partition: number, response: Response) => void = () => {}
  readonly #runtime: Runtime
  readonly #stops = new Map<StepAt, (goOn: () => void) => void>()

  constructor(runtime: Runtime, addresses: readonly string[]) {
    this.#runtime = runtime
    const transport = this.#wrap(new RemoteTransport(runtime, addresses), 0)
    this.store = new ClientStore(runtime, new Client(runtime, transport), remoteGuarantees)
  }

  /**
   * Intercepts the next request for this transaction step and partition. Resolves when the client issues it, with a
   * function that lets it through.
   */
  before(step: StepAt): Promise<() => void> {
    return new Promise((resolve) => this.#stops.set(step, resolve))
  }

  #wrap(inner: Transport, group: number): Transport {
    return {
      request: (request, timeoutMs, done) => {
        const step = stepOf(request)
        if (step === undefined) return inner.request(request, timeoutMs, done)
        const at: StepAt = `${step} in ${group}`
        const silence = errorResponse('timeout', 'no answer came', { outcome: 'unknown', retryable: true })
        if (this.lost.has(at)) return void this.#runtime.timer(timeoutMs, () => done(silence))
        const send = (): void =>
          inner.request(request, timeoutMs, (response) => {
            this.onAnswer(step, group, response)
            done(response)
          })
        const stop = this.#stops.get(at)
        this.#stops.delete(at)
        if (stop === undefined) send()
        else stop(send)
      },
      watch: (...asked) => inner.watch(...asked),
      toGroup: (other) => this.#wrap(inner.toGroup(other), other),
      close: () => inner.close(),
    }
  }
}

function stepOf(request: Request): Step | undefined {
  if (request.kind === 'get-many') return 'get'
  if (request.kind === 'keyspace' && request.action === 'resolve')
    return decodeResolveRequest(request.changes).kind
  const command = request.kind === 'command' ? decodeCommand(request.command) : undefined
  if (command?.kind !== 'commit') return undefined
  if (command.operations.some(({ key }) => isRecordKey(key))) return 'decide'
  return command.operations.some(({ key }) => keyOfIntent(key)) ? 'hold' : undefined
}
