import { useLayoutEffect, useState } from 'preact/hooks'
import type { StepsInDoubt } from '../../../../server/api/blocks/saga-operator-routes.ts'
import type { Query } from '../../view/address.ts'
import { shellText } from '../language.tsx'
import { load } from '../shell/api.ts'
import { useDisabledSubmit } from '../shell/change-button.tsx'
import { sagaText } from './saga-state.tsx'

/** A list with more steps than this has a filter. */
const UNFILTERED_MAX = 7

/** The `repeat` of a restart. It is undefined if the dialog offered no choice. */
export const repeatIn = (fields: FormData): { readonly repeat?: unknown } =>
  fields.has('repeat') ? { repeat: JSON.parse(String(fields.get('repeat'))) } : {}

interface RepeatFieldProps {
  /** The route that lists the steps in doubt. */
  readonly path: string
  readonly query?: Query
}

/** Lets the operator choose the steps that a restart starts afresh. It does not poll, so the list never moves under the pointer. */
export function RepeatField({ path, query = {} }: RepeatFieldProps) {
  const text = sagaText.value.repeat
  const [doubts, setDoubts] = useState<StepsInDoubt | Error>()
  const read = (): void => {
    setDoubts(undefined)
    load<StepsInDoubt>(path, query).then(setDoubts, setDoubts)
  }
  useLayoutEffect(read, [])
  useDisabledSubmit(doubts === undefined)
  if (doubts === undefined)
    return (
      <p class="hint" role="status">
        {text.loading}
      </p>
    )
  if (doubts instanceof Error)
    return (
      <p class="banner bad" role="alert">
        <span>{text.notLoaded(doubts.message)}</span>
        <button type="button" onClick={read}>
          {shellText.value.tryAgain}
        </button>
      </p>
    )
  return doubts.steps.length === 0 && doubts.is_complete ? null : <Choice {...doubts} />
}

function Choice({ steps, is_complete }: StepsInDoubt) {
  const text = sagaText.value.repeat
  const [chosen, setChosen] = useState<ReadonlySet<string>>(new Set())
  const [isAll, setAll] = useState(false)
  const [filter, setFilter] = useState('')
  const shown = steps.filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase()))
  const isChosen = ({ name }: { readonly name: string }): boolean => isAll || chosen.has(name)
  const choose = (changed: typeof steps, isOn: boolean): void => {
    const names = new Set(steps.filter(isChosen).map(({ name }) => name))
    for (const { name } of changed) names[isOn ? 'add' : 'delete'](name)
    setChosen(names)
    // Only the unfiltered "All steps" includes the steps that are not listed.
    setAll(isOn && (isAll || changed === steps))
  }
  const areShownChosen = filter === '' && !is_complete ? isAll : shown.length > 0 && shown.every(isChosen)
  return (
    <fieldset class="repeat">
      <legend>{text.title}</legend>
      <p class="hint">{text.detail}</p>
      {steps.length > UNFILTERED_MAX && (
        <input
          type="search"
          aria-label={text.filter}
          placeholder={text.filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
          // Enter would otherwise submit the form, and so restart the runs.
          onKeyDown={(event) => event.key === 'Enter' && event.preventDefault()}
        />
      )}
      <div class="card">
        {(steps.length > 1 || !is_complete) && (
          <header>
            <label>
              <input
                type="checkbox"
                checked={areShownChosen}
                indeterminate={!areShownChosen && shown.some(isChosen)}
                disabled={filter !== '' && shown.length === 0}
                onChange={(event) => choose(filter === '' ? steps : shown, event.currentTarget.checked)}
              />
              {filter === '' ? text.all : text.matching(shown.length)}
            </label>
            <span role="status">{text.chosen(steps.filter(isChosen).length, steps.length)}</span>
          </header>
        )}
        <div>
          {shown.map((step) => (
            <label key={step.name}>
              <input
                type="checkbox"
                checked={isChosen(step)}
                onChange={(event) => choose([step], event.currentTarget.checked)}
              />
              <span>{step.name}</span>
              {step.unprotected_reason && (
                <span class="badge warn" title={step.unprotected_reason}>
                  {text.unprotected}
                </span>
              )}
            </label>
          ))}
        </div>
      </div>
      {steps.some((step) => step.unprotected_reason) && <p class="hint">{text.refused}</p>}
      {!is_complete && <p class="hint">{text.incomplete}</p>}
      <input type="hidden" name="repeat" value={JSON.stringify(isAll ? 'all' : [...chosen])} />
    </fieldset>
  )
}
