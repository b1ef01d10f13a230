// The name, beside three of five dots: a quorum.

export function Logo() {
  return (
    <span className="logo">
      <svg viewBox="0 0 32 32" aria-hidden="true">
        <rect width="32" height="32" rx="8" fill="#3d55d6" />
        <g fill="#fff">
          <circle cx="16" cy="8.5" r="3" />
          <circle cx="23.8" cy="14.2" r="3" />
          <circle cx="20.8" cy="23.3" r="3" />
          <circle cx="11.2" cy="23.3" r="3" opacity=".45" />
          <circle cx="8.2" cy="14.2" r="3" opacity=".45" />
        </g>
      </svg>
      Quorate
    </span>
  );
}
