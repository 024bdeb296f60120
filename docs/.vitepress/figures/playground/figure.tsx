import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ProtocolName } from '../../../../src/protocols/story/protocol-names.ts'
import type { FigureProps } from '../common/language.ts'
import { InvalidLink, readLink, writeLink } from './link.ts'
import { Network } from './network.tsx'
import { NodePanel } from './node-panel.tsx'
import { isPreset, isStory, type Preset, presetOf, presetsOf, type Scenario } from './scenario.ts'
import { type Labels, labelsIn, presetLabel, protocolLabels } from './text.ts'
import { Events, Timeline } from './timeline.tsx'
import { usePlayer } from './use-player.ts'
import './playground.css'

function readAddress(labels: Labels): { scenario: Scenario; step: number; problem?: string } {
  try {
    return readLink(location.search)
  } catch (error) {
    if (!(error instanceof InvalidLink)) throw error
    return { ...readLink(''), problem: labels.invalidLink(error.message) }
  }
}

export function Figure({ language }: FigureProps): VNode {
  const labels = labelsIn[language]
  const [initial] = useState(() => readAddress(labels))
  const [problem, setProblem] = useState(initial.problem)
  const [copied, setCopied] = useState<{ link: string; notice: string }>()
  const player = usePlayer(initial)
  const { scenario, frames, step } = player
  const { protocol, preset } = scenario
  const frame = frames[step]!
  const link = writeLink(scenario, step)
  const setAddress = (query: string): void =>
    history.replaceState(history.state, '', `${query}#${labels.anchor}`)

  function load(next: Scenario): void {
    const shownStep = player.load(next)
    setProblem(undefined)
    setAddress(writeLink(next, shownStep))
  }
  async function copyLink(): Promise<void> {
    player.seek(step)
    setAddress(link)
    try {
      await navigator.clipboard.writeText(location.href)
      setCopied({ link, notice: labels.copied })
    } catch {
      setCopied({ link, notice: labels.notCopied })
    }
  }

  return (
    <div class="pg">
      <div class="figure-row pg-choices">
        <fieldset class="pg-protocols" aria-label={labels.protocol}>
          {(Object.keys(protocolLabels) as ProtocolName[]).map((name) => (
            <button
              type="button"
              key={name}
              class="figure-button"
              aria-pressed={name === protocol}
              onClick={() => load(presetOf(name, presetsOf(name).includes(preset) ? preset : 'leader-dies'))}
            >
              {protocolLabels[name]}
            </button>
          ))}
        </fieldset>
        <label class="pg-preset">
          <span class="figure-note">{labels.preset}</span>
          <select
            class="figure-field"
            value={isPreset(scenario) ? preset : 'own'}
            onChange={({ currentTarget }) => load(presetOf(protocol, currentTarget.value as Preset))}
          >
            {presetsOf(protocol).map((name) => (
              <option key={name} value={name}>
                {presetLabel(protocol, name)[language]}
              </option>
            ))}
            {!isPreset(scenario) && (
              <option value="own" disabled>
                {labels.ownRun}
              </option>
            )}
          </select>
        </label>
      </div>
      <Timeline player={player} language={language} />
      <Network frame={frame} step={step} labels={labels} />
      <NodePanel scenario={scenario} frame={frame} labels={labels} onChange={load} onRefuse={setProblem} />
      {problem !== undefined && (
        <div class="figure-verdict warn" role="alert">
          {problem}
        </div>
      )}
      <div class={`figure-verdict pg-verdict ${frame.verdict.tone}`} role="status">
        <b>{labels.checker}</b> <span>{frame.verdict.said[language]}</span>
      </div>
      <Events player={player} language={language} />
      <div class="figure-row">
        <button type="button" class="figure-button" onClick={copyLink}>
          {labels.copy}
        </button>
        <span class="figure-note" aria-live="polite">
          {copied?.link === link && copied.notice}
        </span>
        {isPreset(scenario) && isStory(preset) && (
          <span class="figure-note pg-command pg-end">
            npx dure simulate <span class="cli-flag">--protocol {protocol}</span>{' '}
            <span class="cli-flag">--show {preset}</span>
          </span>
        )}
      </div>
    </div>
  )
}
