import { shellText } from '../language.tsx'
import { hasToken } from './access-token.ts'

/** Replaces every section while the server refuses this browser, and says how to get in. */
export function TokenPage() {
  const { missing, refused, open, afterwards } = shellText.value.token
  const { title, reason } = hasToken() ? refused : missing
  return (
    <section class="token-page">
      <h1>{title}</h1>
      <p>{reason}</p>
      <p>{open}</p>
      <pre>
        <code>
          {location.origin}/<b>#token=…</b>
        </code>
      </pre>
      <p class="quiet">{afterwards}</p>
    </section>
  )
}
