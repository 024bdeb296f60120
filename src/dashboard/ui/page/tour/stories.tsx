import { signal } from '@preact/signals'
import { useEffect, useRef, useState } from 'preact/hooks'
import { type ProtocolName, protocolNames } from '../../../../protocols/story/protocol-names.ts'
import { faultsOf, type Story, type StoryFault } from '../../../../protocols/story/story.ts'
import type { Language } from '../../view/messages/translations.ts'
import { storyMessages } from '../../view/story-messages.ts'
import { get } from '../polling/server.ts'
import { dashboardState } from '../state.ts'
import { StoryDiagram } from './story-diagram.tsx'

/**
 * The timeout for loading a simulation. It is long because the server starts a thread for it, which is slow on a busy
 * machine.
 */
const TIMEOUT_MS = 30_000
const STEP_MS = 2_500

const isOpen = signal(false)
const protocol = signal<ProtocolName>('paxos')
const fault = signal<StoryFault>('leader-dies')

/** Part of the tour: opens the simulations of other protocols. */
export function StoriesButton({ language }: { readonly language: Language }) {
  return (
    <button type="button" onClick={() => (isOpen.value = true)}>
      {storyMessages[language].open}
    </button>
  )
}

export function Stories({ language }: { readonly language: Language }) {
  return isOpen.value ? <StoriesDialog language={language} /> : null
}

function StoriesDialog({ language }: { readonly language: Language }) {
  const dialog = useRef<HTMLDialogElement>(null)
  useEffect(() => dialog.current!.showModal(), [])
  const messages = storyMessages[language]
  const faults = faultsOf(protocol.value)
  const choose = (name: ProtocolName): void => {
    protocol.value = name
    if (!faultsOf(name).includes(fault.value)) fault.value = 'leader-dies'
  }
  const program = dashboardState.value?.commands?.program ?? 'dure'
  return (
    <dialog
      ref={dialog}
      class="stories"
      lang={language}
      aria-labelledby="stories"
      onClose={() => (isOpen.value = false)}
    >
      <div class="stories-head">
        <h2 id="stories">{messages.open}</h2>
        <label>
          {messages.protocol}
          <select
            value={protocol.value}
            onChange={({ currentTarget }) => choose(currentTarget.value as ProtocolName)}
          >
            {protocolNames.map((name) => (
              <option key={name} value={name}>
                {messages.protocols[name].name}
              </option>
            ))}
          </select>
        </label>
        <label>
          {messages.fault}
          <select
            value={fault.value}
            onChange={({ currentTarget }) => (fault.value = currentTarget.value as StoryFault)}
          >
            {faults.map((name) => (
              <option key={name} value={name}>
                {messages.faults[name]}
              </option>
            ))}
          </select>
        </label>
        <button
          type="button"
          class="close"
          aria-label={messages.close}
          onClick={() => dialog.current!.close()}
        >
          ×
        </button>
      </div>
      <p class="quiet">{messages.protocols[protocol.value].about}</p>
      <Played key={`${protocol.value} ${fault.value}`} language={language} />
      <p class="command-bar">
        <span class="quiet">{messages.inTerminal}</span>{' '}
        <code>
          {program} simulate --protocol {protocol.value} --show {fault.value}
        </code>
      </p>
    </dialog>
  )
}

function Played({ language }: { readonly language: Language }) {
  const [story, setStory] = useState<Story | undefined>(undefined)
  const [error, setError] = useState<string | undefined>(undefined)
  useEffect(() => {
    const query = { protocol: protocol.value, fault: fault.value }
    get<Story>('/v1/dashboard/story', query, { timeoutMs: TIMEOUT_MS }).then(setStory, ({ message }: Error) =>
      setError(message),
    )
  }, [])
  if (story !== undefined) return <Steps story={story} language={language} />
  return (
    <p class={`story-waits ${error === undefined ? 'quiet' : 'problem'}`}>
      {error ?? storyMessages[language].loading}
    </p>
  )
}

function Steps({ story, language }: { readonly story: Story; readonly language: Language }) {
  const { steps, end, isAgreed } = story
  const messages = storyMessages[language]
  const [at, setAt] = useState(0)
  const [isPlaying, setPlaying] = useState(false)
  const list = useRef<HTMLOListElement>(null)
  const isLast = at === steps.length - 1
  useEffect(() => {
    const item = list.current!.children[at] as HTMLElement
    // Scroll only the list, not the page around it.
    list.current!.scrollTop = item.offsetTop - list.current!.clientHeight / 2 + item.clientHeight / 2
    if (!isPlaying) return
    if (isLast) return setPlaying(false)
    const timer = setTimeout(() => setAt(at + 1), STEP_MS)
    return () => clearTimeout(timer)
  }, [at, isPlaying])
  const go = (to: number): void => {
    setPlaying(false)
    setAt(Math.max(0, Math.min(steps.length - 1, to)))
  }
  const turn = (event: KeyboardEvent): void => {
    const step = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key]
    if (step === undefined) return
    event.preventDefault()
    go(at + step)
    const item = list.current!.children[at + step]
    item?.querySelector('button')?.focus({ preventScroll: true })
  }
  const shown = steps[at]!
  return (
    <div class="story">
      <figure>
        <StoryDiagram story={story} step={shown} labels={messages} />
      </figure>
      <div class="story-told">
        <p class="quiet">{messages.at(at + 1, steps.length, shown.atMs)}</p>
        <p class="said" aria-live="polite">
          {shown.said[language]}
          {isLast && <b class={isAgreed ? 'good' : 'problem'}>{end[language]}</b>}
        </p>
        <p>
          <button type="button" disabled={at === 0} onClick={() => go(at - 1)}>
            {messages.back}
          </button>
          <button type="button" class="go" disabled={isLast} onClick={() => go(at + 1)}>
            {messages.next}
          </button>
          <button
            type="button"
            onClick={() => {
              if (isLast) setAt(0)
              setPlaying(!isPlaying)
            }}
          >
            {isPlaying ? messages.pause : messages.play}
          </button>
        </p>
        <ol ref={list} aria-label={messages.steps}>
          {steps.map(({ said }, i) => (
            <li key={i}>
              <button
                type="button"
                aria-current={i === at ? 'step' : undefined}
                onClick={() => go(i)}
                onKeyDown={turn}
              >
                {said[language]}
              </button>
            </li>
          ))}
        </ol>
      </div>
    </div>
  )
}
