import type { RunState, RunStep } from '../../../../server/api/saga-routes.ts'
import { sagaMessages } from '../../view/messages/saga-messages.ts'
import { localized } from '../language.tsx'
import { Badge, type Tone } from '../shell/parts.tsx'

export const sagaText = localized(sagaMessages)

export const tones: Readonly<Record<RunState | RunStep['state'], Tone>> = {
  running: 'busy',
  waiting: 'warn',
  undoing: 'warn',
  undone: 'neutral',
  done: 'good',
  stuck: 'bad',
  failed: 'bad',
}

export const StateBadge = ({ of }: { readonly of: keyof typeof tones }) => (
  <Badge tone={tones[of]}>{sagaText.value.states[of]}</Badge>
)
