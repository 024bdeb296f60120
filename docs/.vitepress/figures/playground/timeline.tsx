import type { VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { FigureProps } from '../common/language.ts'
import { labelsIn } from './text.ts'
import type { Player } from './use-player.ts'

interface TimelineProps extends FigureProps {
  readonly player: Player
}

/** The current sentence, and the controls that move through the run. */
export function Timeline({ player, language }: TimelineProps): VNode {
  const { frames, step, isPlaying, seek, play } = player
  const labels = labelsIn[language]
  const last = frames.length - 1
  // A button that became `disabled` would lose the keyboard focus.
  const jump = (label: string, to: number, icon: string): VNode => (
    <button
      type="button"
      class="figure-button pg-icon"
      aria-label={label}
      title={label}
      aria-disabled={to === step}
      onClick={() => seek(to)}
    >
      <svg viewBox="0 0 16 16" aria-hidden="true">
        <path d={icon} />
      </svg>
    </button>
  )
  return (
    <div class="pg-timeline">
      <div class="pg-sentence" aria-live={isPlaying ? 'off' : 'polite'}>
        {frames[step]!.said[language]}
      </div>
      <div class="figure-row">
        <button type="button" class="figure-button primary" onClick={() => (isPlaying ? seek(step) : play())}>
          {isPlaying ? labels.pause : step === last ? labels.replay : labels.play}
        </button>
        {jump(labels.rewind, 0, 'M3 3v10M12 3L7 8l5 5')}
        {jump(labels.back, Math.max(0, step - 1), 'M10 3L5 8l5 5')}
        {jump(labels.next, Math.min(last, step + 1), 'M6 3l5 5l-5 5')}
        <input
          type="range"
          aria-label={labels.step}
          max={last}
          value={step}
          onInput={({ currentTarget }) => seek(currentTarget.valueAsNumber)}
        />
        <span class="figure-note pg-count pg-end">
          {step} / {last}
        </span>
      </div>
    </div>
  )
}

/** All events of the run. It is one tab stop, in which the arrow keys select a step. A phone shows it if `isOpen`. */
export function Events({
  player: { frames, step, seek },
  language,
  isOpen,
}: TimelineProps & { isOpen: boolean }): VNode {
  const list = useRef<HTMLElement>(null)
  useLayoutEffect(() => {
    const box = list.current!
    const row = box.children[step] as HTMLElement
    // `scrollIntoView` would scroll the page too.
    box.scrollTop = row.offsetTop - (box.clientHeight - row.offsetHeight) / 2
    if (box.contains(document.activeElement)) row.focus({ preventScroll: true })
  }, [step, frames, isOpen])

  function onKeyDown(event: KeyboardEvent): void {
    const to = { ArrowUp: step - 1, ArrowDown: step + 1, Home: 0, End: frames.length - 1 }[event.key]
    if (to === undefined) return
    event.preventDefault()
    seek(to)
  }

  return (
    <section class={`pg-events ${isOpen ? 'open' : ''}`} ref={list} aria-label={labelsIn[language].events}>
      {frames.map(({ atUs, said }, i) => (
        <button
          type="button"
          key={i}
          class={i > step ? 'later' : ''}
          aria-current={i === step && 'step'}
          tabIndex={i === step ? 0 : -1}
          onClick={() => seek(i)}
          onKeyDown={onKeyDown}
        >
          <span class="pg-time">{Math.round(atUs / 1_000)} ms</span>
          <span>{said[language]}</span>
        </button>
      ))}
    </section>
  )
}
