import { useLayoutEffect, useState } from 'preact/hooks'
import type { Query } from '../../view/address.ts'
import { shellText } from '../language.tsx'
import { send } from './api.ts'
import { ChangeButton } from './change-button.tsx'
import { address, hrefWith, navigate } from './location.ts'

interface SearchProps {
  readonly label: string
  readonly verb: string
  readonly applied?: string | undefined
  readonly isRequired?: boolean
  readonly hrefOf: (typed: string) => string
}

export function Search({ label, verb, applied = '', isRequired, hrefOf }: SearchProps) {
  const [typed, setTyped] = useState(applied)
  useLayoutEffect(() => setTyped(applied), [applied])
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault()
        navigate(hrefOf(typed))
      }}
    >
      <input
        aria-label={label}
        placeholder={label}
        required={isRequired}
        value={typed}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
      <button type="submit">{verb}</button>
    </form>
  )
}

interface KeyFilterProps {
  /** The route that purges a key, and what it deletes. */
  readonly purgePath: string
  readonly purged: 'runs' | 'jobs'
  /** Further parameters to set with the key. */
  readonly query?: Query
}

interface Purged {
  readonly runs?: number
  readonly jobs: number
  readonly kept: readonly { readonly id: string }[]
}

/** Filters a list by the URL's `key`, and offers to purge that key. */
export function KeyFilter({ purgePath, purged, query }: KeyFilterProps) {
  const { keys, purge } = shellText.value
  const { key } = address.value.query
  const run = async (): Promise<string> => {
    const { runs, jobs, kept } = await send<Purged>('POST', purgePath, { key })
    // An error stays on the screen, and an incomplete purge must not be overlooked.
    if (kept.length > 0) throw new Error(`${purge.done(runs, jobs)} ${purge.kept(kept.length, kept[0]!.id)}`)
    return purge.done(runs, jobs)
  }
  return (
    <>
      {key !== undefined && (
        <>
          <a href={hrefWith({ key: undefined })}>{keys.clear}</a>
          <ChangeButton
            run={run}
            confirm={{
              verb: purge.verb,
              title: purge.title(key),
              detail: purge[purged],
              isDestructive: true,
            }}
          >
            {purge.verb}
          </ChangeButton>
        </>
      )}
      <Search
        label={keys.label}
        verb={keys.filter}
        applied={key}
        hrefOf={(typed) => hrefWith({ ...query, key: typed || undefined })}
      />
    </>
  )
}
