import { signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { shellText } from '../language.tsx'
import { RequestError } from '../polling/server.ts'
import { isReadOnly } from './console-info.ts'
import { address } from './location.ts'

export interface Confirmation {
  /** A question that names the object, such as "Discard 3 jobs?". */
  readonly title: string
  /** Describes the consequence of the action. */
  readonly detail: string
  /** The text of the confirming button. */
  readonly verb: string
  readonly isDestructive?: boolean
  /** Inputs with a `name`, whose values `run` receives. */
  readonly fields?: ComponentChildren
}

/** A button's handler. It performs the action and resolves to a success message. If it rejects, the error is shown. */
type Run = (fields: FormData) => Promise<string>

interface ChangeButtonProps {
  readonly run: Run
  readonly confirm?: Confirmation
  /** The button's accessible name. Set it if the visible text makes sense only next to the rest of its table row. */
  readonly label?: string
  readonly isPrimary?: boolean
  readonly disabled?: boolean
  readonly children: ComponentChildren
}

const asked = signal<(Confirmation & { readonly run: Run }) | undefined>(undefined)
const notice = signal<{ readonly text: string; readonly isError: boolean } | undefined>(undefined)
const isSubmitDisabled = signal(false)
const NOTICE_MS = 6_000

/** Lets a field of the dialog disable the confirming button, for example while it loads its choices. */
export function useDisabledSubmit(isDisabled: boolean): void {
  useLayoutEffect(() => {
    isSubmitDisabled.value = isDisabled
    return () => {
      isSubmitDisabled.value = false
    }
  }, [isDisabled])
}

/** A button that makes a change, after a confirmation if `confirm` is given. A read-only console omits it. */
export function ChangeButton({ run, confirm, label, isPrimary, disabled, children }: ChangeButtonProps) {
  const [isBusy, setBusy] = useState(false)
  if (isReadOnly.value) return null
  const click = async (): Promise<void> => {
    if (confirm !== undefined) {
      asked.value = { ...confirm, run }
      return
    }
    if (isBusy) return
    setBusy(true)
    notice.value = await run(new FormData()).then(
      (text) => ({ text, isError: false }),
      (error: Error) => ({ text: explain(error), isError: true }),
    )
    setBusy(false)
  }
  return (
    <button
      type="button"
      class={isPrimary ? 'primary' : confirm?.isDestructive ? 'destructive' : undefined}
      disabled={disabled}
      aria-busy={isBusy}
      aria-label={label}
      onClick={click}
    >
      {children}
    </button>
  )
}

const explain = (error: Error): string =>
  error instanceof RequestError && error.isOutcomeUnknown
    ? shellText.value.outcomeUnknown(error.message)
    : error.message

/**
 * Renders the confirmation dialog and the notice with the last action's result. They are separate from the button, so
 * they stay visible if the button's table row disappears.
 */
export function ChangeOverlays() {
  const shown = notice.value
  useEffect(() => {
    if (shown === undefined || shown.isError) return undefined
    const timer = setTimeout(() => (notice.value = undefined), NOTICE_MS)
    return () => clearTimeout(timer)
  }, [shown])
  useLayoutEffect(() => {
    asked.value = undefined
  }, [address.value])
  return (
    <>
      {asked.value !== undefined && <Dialog {...asked.value} />}
      <div role="status" class="notices">
        {shown !== undefined && (
          <p class={`banner ${shown.isError ? 'bad' : 'good'}`}>
            <span>{shown.text}</span>
            <button type="button" onClick={() => (notice.value = undefined)}>
              {shellText.value.dismiss}
            </button>
          </p>
        )}
      </div>
    </>
  )
}

function Dialog({ title, detail, verb, isDestructive, fields, run }: Confirmation & { readonly run: Run }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const [isBusy, setBusy] = useState(false)
  const [error, setError] = useState<string | undefined>(undefined)
  useLayoutEffect(() => dialog.current!.showModal(), [])
  const submit = async (form: HTMLFormElement): Promise<void> => {
    setBusy(true)
    try {
      notice.value = { text: await run(new FormData(form)), isError: false }
      dialog.current?.close()
    } catch (failure) {
      // Show the error in the dialog, or as a notice on the page if the user has already closed the dialog.
      if (dialog.current?.open) setError(explain(failure as Error))
      else notice.value = { text: explain(failure as Error), isError: true }
      setBusy(false)
    }
  }
  return (
    <dialog
      ref={dialog}
      class="confirm"
      aria-labelledby="confirm-title"
      onClose={() => (asked.value = undefined)}
    >
      <form
        onSubmit={(event) => {
          event.preventDefault()
          void submit(event.currentTarget)
        }}
      >
        <h2 id="confirm-title">{title}</h2>
        <p>{detail}</p>
        {fields}
        {error !== undefined && (
          <p class="banner bad" role="alert">
            {error}
          </p>
        )}
        <div class="buttons">
          <button type="button" onClick={() => dialog.current!.close()}>
            {shellText.value.goBack}
          </button>
          <button
            type="submit"
            class={isDestructive ? 'primary destructive' : 'primary'}
            disabled={isBusy || isSubmitDisabled.value}
          >
            {verb}
          </button>
        </div>
      </form>
    </dialog>
  )
}
