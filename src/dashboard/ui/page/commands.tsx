import { signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import type { Action } from '../../api/dashboard-state.ts'
import { commandLine } from '../view/command-line.ts'
import { messages, Text } from './language.tsx'
import { act } from './server.ts'
import { dashboardState, mayAct } from './state.ts'
import { refreshContents } from './use-contents.ts'

/** The command of the button that is pointed at. */
export const previewed = signal<Action | undefined>(undefined)
const last = signal<
  { readonly action: Action; readonly said: string; readonly isError: boolean } | undefined
>(undefined)

/** Resolves to what the server said, and to undefined when it could not do it; the command bar shows it. */
export async function run(action: Action): Promise<string | undefined> {
  last.value = { action, said: '…', isError: false }
  try {
    const note = await act(action)
    last.value = { action, said: note ?? messages.value.commands.done, isError: false }
    refreshContents()
    return note ?? ''
  } catch (error) {
    last.value = { action, said: (error as Error).message, isError: true }
    return undefined
  }
}

interface ActionButtonProps {
  readonly action: Action
  /** For who hears the page, where the text needs its row to be understood. */
  readonly label?: string
  readonly children: ComponentChildren
}

/** Does what a command does, and shows which while it is pointed at. */
export function ActionButton({ action, label, children }: ActionButtonProps) {
  const preview = (): void => {
    previewed.value = action
  }
  const forget = (): void => {
    previewed.value = undefined
  }
  return (
    <button
      type="button"
      disabled={!mayAct.value}
      aria-label={label}
      title={commandLine(action, dashboardState.value?.commands ?? null)}
      onPointerEnter={preview}
      onPointerLeave={forget}
      onFocus={preview}
      onBlur={forget}
      onClick={() => void run(action)}
    >
      {children}
    </button>
  )
}

const CommandWords = ({ of }: { readonly of: string }) => (
  <>
    {of.split(/( +)/).map((part) =>
      part.startsWith('--') ? (
        <span key={part} class="word">
          {part}
        </span>
      ) : (
        part
      ),
    )}
  </>
)

/** The terminal line of what is pointed at, or of what was done last, with its answer. */
export function CommandBar() {
  const commands = dashboardState.value?.commands ?? null
  const shown = previewed.value ?? last.value?.action
  const response = previewed.value === undefined ? last.value : undefined
  if (commands === null) {
    return (
      <p class="command-bar quiet">
        <Text of={messages.value.commands.onlyLooks} />
      </p>
    )
  }
  return (
    <div class="command-bar">
      <code class={shown === undefined ? 'quiet' : ''}>
        <span aria-hidden="true">$ </span>
        {shown === undefined ? (
          messages.value.commands.shownHere
        ) : (
          <CommandWords of={commandLine(shown, commands)} />
        )}
      </code>
      <output class={response?.isError ? 'problem' : 'quiet'}>{response?.said}</output>
    </div>
  )
}
