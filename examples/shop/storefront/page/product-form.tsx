import type { InputHTMLAttributes, VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type { ListedProduct } from '../../catalogue/catalogue-service.ts'
import type { Product } from '../../catalogue/products.ts'
import { useAction } from './action.tsx'
import { call } from './api.ts'
import { text } from './language.ts'
import { createOnce } from './visitor.ts'

interface Props {
  /** Without one, the form adds a product. */
  readonly product: ListedProduct | undefined
  onSaved(): void
  onClose(): void
}

export function ProductForm({ product, onSaved, onClose }: Props): VNode {
  const { productForm: words, products } = text.value
  const title = product ? words.edit : products.create
  const action = useAction()
  const dialog = useRef<HTMLDialogElement>(null)
  useEffect(() => dialog.current?.showModal(), [])

  function save(event: SubmitEvent): void {
    event.preventDefault()
    const { category, en, ko, price, shelfSize } = Object.fromEntries(
      new FormData(event.currentTarget as HTMLFormElement),
    )
    const body: Product = {
      name: { en: `${en}`, ko: `${ko}` },
      price: Number(price),
      shelfSize: Number(shelfSize),
    }
    void action.run(async () => {
      if (product)
        await call('PUT', `/demo/products/${product.sku}`, { ...body, revision: product.revision ?? 0 })
      else await createOnce(`/demo/products/${category}`, 'p', body)
      onSaved()
      dialog.current?.close()
    })
  }

  // The catalogue checks the same limits.
  const name = { maxLength: 100, pattern: '.*[\\p{L}\\p{N}].*', rule: words.nameRule }
  const number = (min: number, max: number) =>
    ({ type: 'number', min, max, rule: words.numberRule(min, max) }) as const
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <form onSubmit={save}>
        <h2>{title}</h2>
        {product === undefined && (
          <label class="wide">
            {products.category}
            <select name="category">
              {Object.entries(products.categories).map(([id, label]) => (
                <option key={id} value={id}>
                  {label}
                </option>
              ))}
            </select>
          </label>
        )}
        <Field label={words.en} name="en" defaultValue={product?.name.en} {...name} />
        <Field label={words.ko} name="ko" defaultValue={product?.name.ko} {...name} />
        <Field label={words.price} name="price" defaultValue={product?.price} {...number(1, 100_000)} />
        <Field
          label={words.shelfSize}
          name="shelfSize"
          defaultValue={product?.shelfSize ?? 30}
          {...number(product ? 0 : 1, 1_000_000)}
        />
        <small>{words.hint}</small>
        {action.notice}
        <button type="button" onClick={() => dialog.current?.close()}>
          {words.cancel}
        </button>
        <button type="submit" class="primary" disabled={action.isBusy}>
          {words.save}
        </button>
      </form>
    </dialog>
  )
}

/** The browser validates the input. `rule` replaces its message, which would not be in the page's language. */
function Field({ label, rule, ...input }: { label: string; rule: string } & InputHTMLAttributes): VNode {
  return (
    <label>
      {label}
      <input
        {...input}
        required
        onInvalid={({ currentTarget }) => currentTarget.setCustomValidity(rule)}
        onInput={({ currentTarget }) => currentTarget.setCustomValidity('')}
      />
    </label>
  )
}
