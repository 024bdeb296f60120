import { type NodeWarning, warningId } from '../../../../cluster/wire/node-status.ts'
import {
  bySeverity,
  definitionOf,
  isCritical,
  type WarningKind,
} from '../../../../server/alerts/warning-kinds.ts'
import { Text } from '../language.tsx'
import { Badge } from '../shell/parts.tsx'
import { lostSince, warnings, warningText } from '../state.ts'

const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`

/** The outages that the nodes foresee, the critical ones first. */
export function Warnings() {
  if (warnings.value.length === 0 || lostSince.value !== undefined) return null
  const sorted = warnings.value.toSorted(bySeverity)
  return (
    <ul class="warnings card" aria-label={warningText.value.title}>
      {sorted.map((warning, i) => (
        <Warning
          key={warningId(warning)}
          warning={warning}
          hasAdvice={warning.kind !== sorted[i - 1]?.kind}
        />
      ))}
    </ul>
  )
}

function Warning({ warning, hasAdvice }: { readonly warning: NodeWarning; readonly hasAdvice: boolean }) {
  const { kinds, levels } = warningText.value
  const text = definitionOf(warning) && kinds[warning.kind as WarningKind]
  const tone = isCritical(warning) ? 'bad' : 'warn'
  return (
    <li>
      <Badge tone={tone}>{levels[tone]}</Badge>
      <b>{sentence(text?.problem(warning) ?? warning.message)}</b>
      <span>{hasAdvice && text && <Text of={sentence(text.advice(warning))} />}</span>
    </li>
  )
}
