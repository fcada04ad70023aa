import { useSignal } from '@preact/signals'
import type { ComponentChildren, VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { ApiError, lacksTenant, setTenant, tenant } from '../api/client'
import { explain } from '../api/http'
import { mayRead, namedTenants } from '../auth/identity'
import { serviceColour } from '../service-colour'
import { Icon, type IconName } from './icon'

/** A button that shows an icon only; its label is read out and shown on hover. */
export function IconButton(props: {
  icon: IconName
  label: string
  onClick: (event: MouseEvent) => void
  disabled?: boolean
  class?: string
}): VNode {
  return (
    <button
      type="button"
      class={`icon-button ${props.class ?? ''}`}
      title={props.label}
      aria-label={props.label}
      disabled={props.disabled ?? false}
      onClick={props.onClick}
    >
      <Icon name={props.icon} />
    </button>
  )
}

/** A button that stays pressed. */
export function Toggle(props: {
  on: boolean
  onChange: (on: boolean) => void
  children: ComponentChildren
  title?: string
}): VNode {
  return (
    <button
      type="button"
      class="toggle"
      aria-pressed={props.on}
      title={props.title}
      onClick={() => props.onChange(!props.on)}
    >
      {props.children}
    </button>
  )
}

/** Beside the title of a chart whose values are not exact. */
export function Estimated(): VNode {
  return <span class="badge estimated">≈ estimated</span>
}

/** Copies text and says so for a moment. Without the clipboard API, as on plain HTTP, a selection is copied. */
export async function copyText(text: string): Promise<void> {
  if (navigator.clipboard) return navigator.clipboard.writeText(text)
  const area = document.createElement('textarea')
  area.value = text
  document.body.append(area)
  area.select()
  document.execCommand('copy')
  area.remove()
}

export function CopyButton({
  text,
  label,
  withText,
}: {
  text: () => string
  label: string
  withText?: string
}): VNode {
  const done = useSignal(false)
  const copy = async () => {
    await copyText(text())
    done.value = true
    setTimeout(() => (done.value = false), 1500)
  }
  const icon = done.value ? 'check' : withText === 'Copy link' ? 'link' : 'copy'
  return withText ? (
    <button type="button" onClick={copy}>
      <Icon name={icon} /> {done.value ? 'Copied' : withText}
    </button>
  ) : (
    <IconButton icon={icon} label={done.value ? 'Copied' : label} onClick={copy} />
  )
}

/** The server's sentence and a way to ask again. After a 429 it asks again by itself when the server wants it. */
export function Failure({ error, retry }: { error: unknown; retry: () => void }): VNode {
  const wait = error instanceof ApiError && error.status === 429 ? error.retryAfter || 5 : 0
  const left = useSignal(wait)
  useEffect(() => {
    left.value = wait
    if (wait === 0) return
    const timer = setInterval(() => {
      left.value--
      if (left.value > 0) return
      clearInterval(timer)
      retry()
    }, 1000)
    return () => clearInterval(timer)
  }, [error])
  if (lacksTenant(error)) return <TenantForm retry={retry} />
  return (
    <div class="failure" role="alert">
      <Icon name="alert" />
      <p>
        {explain(error)}
        {error instanceof ApiError && error.status > 0 && <span class="muted"> ({error.status})</span>}
      </p>
      <button type="button" onClick={retry}>
        Retry{left.value > 0 ? ` in ${left.value} s` : ''}
      </button>
    </div>
  )
}

/** Asks for the tenant, and offers those of the reader's access policies. */
export function TenantForm({ retry }: { retry: () => void }): VNode {
  const name = useSignal(tenant.value)
  const use = (chosen: string): void => {
    setTenant(chosen)
    retry()
  }
  return (
    <form
      class="tenant-form"
      onSubmit={(event) => {
        event.preventDefault()
        use(name.value.trim())
      }}
    >
      <Icon name="info" />
      <label>
        This server keeps tenants apart. Tenant{' '}
        <input value={name.value} onInput={(event) => (name.value = event.currentTarget.value)} required />
      </label>
      <button type="submit">Use it</button>
      {namedTenants().length > 0 && (
        <span class="row-of-buttons" role="group" aria-label="Your tenants">
          {mayRead('*') ? 'Yours include' : 'Yours are'}
          {namedTenants().map((other) => (
            <Toggle key={other} on={other === tenant.value} onChange={() => use(other)}>
              {other}
            </Toggle>
          ))}
        </span>
      )}
    </form>
  )
}

export { serviceColour }

export const serviceClass = (service: string): string => `service-${serviceColour(service)}`
