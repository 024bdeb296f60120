import { signal, useSignal } from '@preact/signals'
import type { VNode } from 'preact'
import type { Review } from '../../user/reviews.ts'
import { Notice, useAction } from './action.tsx'
import { call, poll, settings } from './api.ts'
import { text } from './language.ts'
import { knownProducts, nameOf } from './products.tsx'
import { createOnce } from './visitor.ts'

const SHOWN = 4
const query = signal('')
const found = poll(() => call<Review[]>('GET', `/reviews?${new URLSearchParams({ q: query.value })}`), 4_000)

/** The replica that serves the list may not have the visitor's reviews yet, so the page adds them. */
const posted = signal<readonly Review[]>(JSON.parse(sessionStorage.reviews ?? '[]'))

function shownReviews(): readonly Review[] | undefined {
  if (query.value !== '') return found.data.value
  const all = [...posted.value, ...(found.data.value ?? [])]
  const distinct = [...new Map(all.map((review) => [review.id, review])).values()]
  return distinct.sort((a, b) => b.writtenAtMs - a.writtenAtMs).slice(0, SHOWN)
}

function search(words: string): void {
  query.value = words
  void found.refresh()
}

export function Reviews(): VNode {
  const { reviews: words, stale } = text.value
  const action = useAction()
  const isPosted = useSignal(false)
  const shown = shownReviews()

  function post(event: SubmitEvent): void {
    event.preventDefault()
    const form = event.currentTarget as HTMLFormElement
    void action.run(async () => {
      const review = await createOnce<Review>('/reviews', 'r', Object.fromEntries(new FormData(form)))
      posted.value = [review, ...posted.value].slice(0, SHOWN)
      sessionStorage.reviews = JSON.stringify(posted.value)
      form.reset()
      isPosted.value = true
      await found.refresh()
    })
  }

  return (
    <section class="wide" aria-label={words.title}>
      <div class="heading">
        <h2>
          {words.title} <small>{words.kept(settings.keepMs / 60_000)}</small>
        </h2>
        <input
          type="search"
          maxLength={100}
          aria-label={words.search}
          placeholder={words.search}
          onInput={(event) => search(event.currentTarget.value)}
        />
      </div>
      <ul class="rows">
        {shown?.map((review) => (
          <li key={review.id}>
            <span>{review.text}</span>
            <small>{nameOf(review.sku)}</small>
          </li>
        ))}
      </ul>
      {found.data.value && shown?.length === 0 && <p class="quiet">{words.none}</p>}
      <form class="form" onSubmit={post} onInput={() => (isPosted.value = false)}>
        <select name="sku" required aria-label={words.product}>
          {Array.from(knownProducts.value.keys(), (sku) => (
            <option key={sku} value={sku}>
              {nameOf(sku)}
            </option>
          ))}
        </select>
        <input
          name="text"
          class="grow"
          required
          maxLength={300}
          aria-label={words.write}
          placeholder={words.write}
        />
        <button type="submit" disabled={action.isBusy}>
          {words.post}
        </button>
      </form>
      {isPosted.value && <small role="status">{words.posted}</small>}
      {action.notice}
      <Notice summary={stale} detail={found.error.value} />
    </section>
  )
}
