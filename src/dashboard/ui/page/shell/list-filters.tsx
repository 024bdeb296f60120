import { useLayoutEffect, useState } from 'preact/hooks'
import type { Query } from '../../view/address.ts'
import { shortKey } from '../../view/short-key.ts'
import { shellText } from '../language.tsx'
import { apiPath, send } from './api.ts'
import { ChangeButton } from './change-button.tsx'
import { address, hrefWith, navigate } from './location.ts'

interface SearchProps {
  readonly label: string
  readonly verb: string
  readonly hrefOf: (typed: string) => string
}

/** A form that opens the page of the object whose id the user types. */
export const Search = ({ label, verb, hrefOf }: SearchProps) => (
  <form onSubmit={(event) => submit(event, ({ id }) => hrefOf(id!))}>
    <input data-parameter="id" aria-label={label} placeholder={label} required />
    <button type="submit">{verb}</button>
  </form>
)

/** Navigates to the address that `hrefOf` builds from the fields of a form. An empty field is undefined. */
function submit(
  event: Event & { readonly currentTarget: HTMLFormElement },
  hrefOf: (typed: Query) => string,
): void {
  event.preventDefault()
  const inputs = [...event.currentTarget.querySelectorAll('input')]
  navigate(
    hrefOf(Object.fromEntries(inputs.map((input) => [input.dataset.parameter, input.value || undefined]))),
  )
}

/** An input that shows a parameter of the URL until the user edits it. */
function FilterInput({ parameter, label }: { readonly parameter: string; readonly label: string }) {
  const applied = address.value.query[parameter] ?? ''
  const [typed, setTyped] = useState(applied)
  useLayoutEffect(() => setTyped(applied), [applied])
  return (
    <input
      data-parameter={parameter}
      aria-label={label}
      placeholder={label}
      value={typed}
      onInput={(event) => setTyped(event.currentTarget.value)}
    />
  )
}

interface KeyFilterProps {
  /** The route that purges a key, and what it deletes. */
  readonly purgePath: string
  readonly purged: 'runs' | 'jobs'
  /** Further parameters to set with the key. */
  readonly query?: Query
  /** The labels of a second filter, which uses the URL parameter `name`. */
  readonly byName?: { readonly label: string; readonly clear: string }
}

interface Purged {
  readonly runs?: number
  readonly jobs: number
  readonly kept: readonly { readonly id: string }[]
}

/** Filters a list by the URL's `key`, and offers to purge or erase that key. */
export function KeyFilter({ purgePath, purged, query, byName }: KeyFilterProps) {
  const { keys, purge, erase } = shellText.value
  const { key, name } = address.value.query
  const run = async (): Promise<string> => {
    const { runs, jobs, kept } = await send<Purged>('POST', purgePath, { key })
    // An error stays on the screen, and an incomplete purge must not be overlooked.
    if (kept.length > 0) throw new Error(`${purge.done(runs, jobs)} ${purge.kept(kept.length, kept[0]!.id)}`)
    return purge.done(runs, jobs)
  }
  const eraseKey = async (): Promise<string> => {
    const { runs, jobs } = await send<Omit<Purged, 'kept'>>('POST', apiPath`/v1/erase`, { key })
    return purge.done(runs, jobs)
  }
  return (
    <>
      {byName && name !== undefined && <a href={hrefWith({ name: undefined })}>{byName.clear}</a>}
      {key !== undefined && (
        <>
          <a href={hrefWith({ key: undefined })}>{keys.clear}</a>
          <ChangeButton
            run={run}
            confirm={{
              verb: purge.verb,
              title: purge.title(shortKey(key)),
              detail: purge[purged],
              isDestructive: true,
            }}
          >
            {purge.verb}
          </ChangeButton>
          <ChangeButton
            run={eraseKey}
            confirm={{
              verb: erase.verb,
              title: erase.title(shortKey(key)),
              detail: erase.detail,
              isDestructive: true,
            }}
          >
            {erase.verb}
          </ChangeButton>
        </>
      )}
      <form onSubmit={(event) => submit(event, (typed) => hrefWith({ ...query, ...typed }))}>
        {byName && <FilterInput parameter="name" label={byName.label} />}
        <FilterInput parameter="key" label={keys.label} />
        <button type="submit">{keys.filter}</button>
      </form>
    </>
  )
}
