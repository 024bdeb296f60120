import { useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import { Refused } from './api.ts'
import { text } from './language.ts'

export interface Action {
  readonly isBusy: boolean
  /** Shows the error of the last run. */
  readonly notice: VNode | undefined
  /** Does nothing while an earlier run is in flight. */
  run(work: () => Promise<unknown>): Promise<void>
}

export function useAction(): Action {
  const isBusy = useSignal(false)
  const error = useSignal<Error>()
  const { refused, unconfirmed } = text.value
  return {
    isBusy: isBusy.value,
    notice: error.value && (
      <Notice summary={error.value instanceof Refused ? refused : unconfirmed} detail={error.value.message} />
    ),
    async run(work) {
      if (isBusy.value) return
      isBusy.value = true
      error.value = undefined
      await work().catch((failure: Error) => (error.value = failure))
      isBusy.value = false
    },
  }
}

/** Shows nothing without a `detail`, which is the server's message. */
export function Notice({ summary, detail }: { summary: string; detail: string | undefined }): VNode | null {
  if (detail === undefined) return null
  return (
    <details class="notice">
      <summary>
        <span role="alert">{summary}</span>
      </summary>
      <p lang="en">{detail}</p>
    </details>
  )
}
