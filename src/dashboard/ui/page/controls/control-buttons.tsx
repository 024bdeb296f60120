import type { KeySummary } from '../../../../server/api/blocks/control-routes.ts'
import { controlMessages } from '../../view/messages/control-messages.ts'
import { shortKey } from '../../view/short-key.ts'
import { localized } from '../language.tsx'
import { queueText } from '../queues/job-state.tsx'
import { apiPath, send } from '../shell/api.ts'
import { ChangeButton } from '../shell/change-button.tsx'

export const controlText = localized(controlMessages)

/** The queue or saga that has the keys. */
export interface KeyOwner {
  readonly section: 'queues' | 'sagas'
  readonly name: string
}

export const keysPath = ({ section, name }: KeyOwner): string => apiPath`/v1/${section}/${name}/keys`

interface PauseToggleProps {
  readonly path: string
  readonly body: object
  readonly subject: string
  readonly isPaused: boolean
  readonly detail: string
  readonly text: Readonly<Record<'title' | 'done' | 'resumed', (subject: string) => string>>
}

function PauseToggle({ path, body, subject, isPaused, detail, text }: PauseToggleProps) {
  const { verb } = queueText.value[isPaused ? 'resume' : 'pause']
  const run = async (): Promise<string> => {
    await send('POST', `${path}/${isPaused ? 'resume' : 'pause'}`, body)
    return isPaused ? text.resumed(subject) : text.done(subject)
  }
  const confirm = { title: text.title(subject), detail, verb }
  return (
    <ChangeButton run={run} label={`${verb} ${subject}`} {...(!isPaused && { confirm })}>
      {verb}
    </ChangeButton>
  )
}

export const SagaPauseButton = ({ name, paused }: { readonly name: string; readonly paused: boolean }) => (
  <PauseToggle
    path={apiPath`/v1/sagas/${name}`}
    body={{}}
    subject={name}
    isPaused={paused}
    detail={controlText.value.pauseSaga.detail}
    text={controlText.value.pauseSaga}
  />
)

export function KeyButtons({
  owner,
  of,
}: {
  readonly owner: KeyOwner
  readonly of: Omit<KeySummary, 'backlog'>
}) {
  const { pauseKey, limits: text } = controlText.value
  const { key, limits, paused } = of
  const subject = shortKey(key)
  const setLimits = async (typed: FormData): Promise<string> => {
    const given = [...typed].filter(([, value]) => value !== '')
    const body = { key, limits: Object.fromEntries(given.map(([name, value]) => [name, Number(value)])) }
    await send('POST', `${keysPath(owner)}/limits`, body)
    return given.length > 0 ? text.done(subject) : text.removed(subject)
  }
  const fields = (
    <>
      <label>
        {text.concurrency}
        <input name="concurrency" type="number" min={1} max={1_000} defaultValue={limits.concurrency} />
      </label>
      <label>
        {text.rate}
        <input name="per_second" type="number" min={1e-6} step="any" defaultValue={limits.per_second} />
      </label>
    </>
  )
  return (
    <>
      <ChangeButton
        run={setLimits}
        label={`${text.verb} ${subject}`}
        confirm={{ title: text.title(subject), detail: text.detail, verb: text.save, fields }}
      >
        {text.verb}
      </ChangeButton>{' '}
      <PauseToggle
        path={keysPath(owner)}
        body={{ key }}
        subject={subject}
        isPaused={paused}
        detail={pauseKey[owner.section]}
        text={pauseKey}
      />
    </>
  )
}
