import type { TraceSummary } from '../../../server/traces/traces-json.ts'
import type { Messages } from './messages/en.ts'

/** The finding of a trace in the page's language. An older node sends only the English sentence. */
export function findingText(
  { finding, finding_parts: parts }: Pick<TraceSummary, 'finding' | 'finding_parts'>,
  { failed, slow, usually }: Messages['traces'],
): string {
  if (parts === undefined) return finding
  if ('error' in parts) return failed(parts.call, parts.error)
  const { call, self_ms, total_ms, usual_ms } = parts
  return `${slow(call, self_ms, total_ms)}${usual_ms === undefined ? '' : usually(usual_ms)}`
}
