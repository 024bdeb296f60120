import type { BlockContext } from '../core/block-context.ts'
import { InstanceRecords } from './instance-records.ts'

export interface DownMarker {
  markDown(): Promise<unknown>
  unmarkDown(): Promise<unknown>
}

/**
 * Lets a supervisor show its program as down. The supervisor deregisters a program that has failed, which would otherwise
 * look like a shutdown. The next registration of the service removes the mark.
 */
export function downMarker(context: BlockContext, service: string, url: string): DownMarker {
  const { clock, random, name: by = '' } = context.runtime
  const records = new InstanceRecords(context, service)
  const instance = { id: random.id().toString(36), url, by, since: clock.wallMs() }
  return { markDown: () => records.write(instance), unmarkDown: () => records.remove(instance.id) }
}
