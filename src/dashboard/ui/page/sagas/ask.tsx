import { signal } from '@preact/signals'
import type { AskAnswer } from '../../../../server/api/blocks/saga-ask-route.ts'
import type { RunDetails } from '../../../../server/api/blocks/saga-routes.ts'
import { apiPath, send } from '../shell/api.ts'
import { ChangeButton } from '../shell/change-button.tsx'
import { Json } from '../shell/parts.tsx'
import { MessageFields, withJson } from './json-field.tsx'
import { sagaText } from './saga-state.tsx'

const WAIT_MS = 5_000

interface Question {
  readonly path: string
  readonly name: string
  readonly json: string
  readonly idempotencyKey: string
}

/** The latest question, which stays on its run's page. */
const latest = signal<{ readonly question: Question; readonly answer: AskAnswer } | undefined>(undefined)
/** The question whose request has failed. It may have been sent, so submitting it again reuses its key. */
let inDoubt: Question | undefined

const pathOf = ({ saga, id }: RunDetails): string => apiPath`/v1/sagas/${saga}/runs/${id}/ask`

function questionIn(fields: FormData, path: string): Question {
  const [name, json] = [String(fields.get('name')), String(fields.get('json'))]
  if (inDoubt?.path === path && inDoubt.name === name && inDoubt.json === json) return inDoubt
  // `crypto.randomUUID` is missing on a page that is served without TLS.
  return { path, name, json, idempotencyKey: crypto.getRandomValues(new Uint32Array(4)).join('-') }
}

async function ask(question: Question): Promise<string> {
  const { path, name, json, idempotencyKey } = question
  const body = withJson({ name, wait_ms: WAIT_MS }, 'data', json)
  inDoubt = question
  const answer = await send<AskAnswer>('POST', path, body, { 'idempotency-key': idempotencyKey })
  inDoubt = undefined
  latest.value = { question, answer }
  const text = sagaText.value.ask
  return answer.status === 'replied' ? text.replied(name) : text.accepted(name)
}

export function AskButton({ run }: { readonly run: RunDetails }) {
  const { verb, title, detail } = sagaText.value.ask
  return (
    <ChangeButton
      confirm={{ verb, title: title(run.id), detail, fields: <MessageFields /> }}
      run={(fields) => ask(questionIn(fields, pathOf(run)))}
    >
      {verb}
    </ChangeButton>
  )
}

/** The reply to the latest question that the user has asked this run, or why there is none. */
export function Reply({ run }: { readonly run: RunDetails }) {
  if (latest.value?.question.path !== pathOf(run)) return null
  const { question, answer } = latest.value
  const text = sagaText.value.ask
  const notes = { replied: text.empty, pending: text.pending, refused: answer.reason, ended: text.ended }
  return (
    <section>
      <h2>{text.reply(question.name)}</h2>
      {answer.reply === undefined ? (
        <p class="no-reply card">
          <span>{notes[answer.status]}</span>
          {answer.status === 'pending' && <ChangeButton run={() => ask(question)}>{text.again}</ChangeButton>}
        </p>
      ) : (
        <Json of={answer.reply} />
      )}
    </section>
  )
}
