import type { LogRetention } from '../../ports/event-log/event-log.ts'

/**
 * The configuration of a topic that Dure creates: unlimited retention instead of Kafka's default of 7 days. Dure keeps
 * an event until all of Dure's consumer groups have handled it. The broker does not know these groups, so it must
 * delete nothing on its own.
 */
export const KEEP_UNTIL_TRIMMED = [
  { name: 'retention.ms', value: '-1' },
  { name: 'retention.bytes', value: '-1' },
  { name: 'cleanup.policy', value: 'delete' },
] as const

/**
 * Derives a topic's retention limits from its Kafka settings `cleanup.policy`, `retention.ms` and `retention.bytes`.
 */
export function retentionOf(
  configs: readonly { readonly name: string; readonly value?: string | null | undefined }[],
): LogRetention {
  const setting = (wanted: string): string | undefined =>
    configs.find(({ name }) => name === wanted)?.value ?? undefined
  const policies = (setting('cleanup.policy') ?? 'delete').split(',').map((policy) => policy.trim())
  const deletes = policies.includes('delete')
  const isCompacted = policies.includes('compact')
  // Reads a retention limit. Kafka enforces it only if `cleanup.policy` includes `delete`; otherwise there is no limit.
  const limit = (name: string): number => {
    const value = Number(setting(name) ?? -1)
    return deletes && value >= 0 ? value : Number.POSITIVE_INFINITY
  }
  return {
    ageMs: limit('retention.ms'),
    sizeBytes: limit('retention.bytes'),
    isCompacted,
    canTrim: deletes || !isCompacted,
  }
}
