// Each HTTP library, bare and with its adapter, behind one signature; and the kinds of body.
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { runInNewContext } from 'node:vm';
import axios from 'axios';
import { createAdapter } from 'quorate/axios';
import { createFetch } from 'quorate/fetch';
import { interceptor } from 'quorate/undici';
import * as undici from 'undici';

/** Each makes a body of a text. `Form` is the library's `FormData`. */
export const IN_MEMORY = {
  none: () => undefined,
  empty: () => '',
  string: (text) => text,
  large: (text) => text.padEnd(200_000),
  Buffer: (text) => Buffer.from(text),
  ArrayBuffer: (text) => new TextEncoder().encode(text).buffer,
  DataView: (text) => new DataView(new TextEncoder().encode(`  ${text}`).buffer, 2),
  'bytes of another context': (text) => runInNewContext('Uint8Array').from(Buffer.from(text)),
  Blob: (text) => new Blob([text, ' '], { type: 'a/b' }),
  URLSearchParams: (text) => new URLSearchParams({ text }),
  FormData(text, Form = FormData) {
    const form = new Form();
    form.append('text', text);
    form.append('file', new Blob([text]), 'file.txt');
    return form;
  },
};

export const STREAMS = {
  ReadableStream: (text) => new Blob([text]).stream(),
  Readable: (text) => Readable.from([Buffer.from(text)]),
};

function fetching(fetch) {
  return async (url, init) => {
    const response = await fetch(url, { duplex: 'half', ...init });
    const { status, statusText, redirected, type } = response;
    const read = async () => Buffer.from(await response.arrayBuffer());
    return { status, statusText, redirected, type, url: response.url, headers: [...response.headers], read };
  };
}

/** `shape` turns a URL and options into the arguments of `fetch`. */
function fetchLibrary(shape, { fetch, FormData: Form } = globalThis) {
  const open = (client, options) => {
    const send = client ? createFetch(client, { fetch, ...options }) : fetch;
    return fetching((url, init) => send(...shape(url, init)));
  };
  return { family: 'fetch', Form, open };
}

function axiosLibrary(responseType) {
  const open = (client, options) => {
    const http = axios.create({ adapter: client && createAdapter(client, axios, options), responseType });
    return async (url, { body, ...init } = {}) => {
      const { status, statusText, headers, data, config } = await http(url, {
        validateStatus: null,
        data: body,
        ...init,
      });
      const read = async () => (responseType === 'stream' ? buffer(data) : data);
      return { status, statusText, headers: [...headers], keepsUrl: config.url === url, read };
    };
  };
  return { family: 'axios', open };
}

const agent = (client, options) => new undici.Agent().compose(client ? [interceptor(client, options)] : []);

/** `open()` returns a function that calls the bare library, and `open(client, options)` one with the adapter. */
export const LIBRARIES = {
  fetch: fetchLibrary((url, init) => [url, init]),
  'fetch(Request)': fetchLibrary((url, init) => [new Request(url, init)]),
  "fetch(undici's Request, options)": fetchLibrary(
    (url, init) => [
      new undici.Request(url, init),
      { method: undefined, body: null, signal: init.signal, credentials: 'omit' },
    ],
    undici,
  ),
  'undici.request': {
    family: 'undici',
    Form: undici.FormData,
    open(client, options) {
      const dispatcher = agent(client, options).compose(undici.interceptors.redirect({ maxRedirections: 3 }));
      return async (url, init) => {
        const { statusCode, statusText, headers, body, trailers } = await undici.request(url, { ...init, dispatcher });
        return { status: statusCode, statusText, headers, trailers, read: () => buffer(body) };
      };
    },
  },
  'undici.fetch': {
    family: 'fetch',
    Form: undici.FormData,
    open(client, options) {
      const dispatcher = agent(client, options);
      return fetching((url, init) => undici.fetch(url, { ...init, dispatcher }));
    },
  },
  axios: axiosLibrary('arraybuffer'),
  'axios, streaming': axiosLibrary('stream'),
};
