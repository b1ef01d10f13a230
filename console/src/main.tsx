// The entry point.

import './styles/tokens.css';
import './styles/base.css';
import './styles/controls.css';
import './styles/components.css';
import './styles/layout.css';
import { QueryClientProvider } from '@tanstack/react-query';
import { createRoot } from 'react-dom/client';
import { queryClient } from './api/queries';
import { App } from './app/App';
import { continueLogin, isCallback } from './app/singleSignOn';

function render(loginError?: Error) {
  const root = document.getElementById('root');
  if (!root) return;
  createRoot(root).render(
    <QueryClientProvider client={queryClient}>
      <App loginError={loginError} />
    </QueryClientProvider>,
  );
}

if (isCallback()) continueLogin().then(() => render(), render);
else render();
